// Package gitops tests the operator's conditions with kstatus, which Flux uses, and with Argo CD's health script.
package gitops

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	lua "github.com/yuin/gopher-lua"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/cli-utils/pkg/kstatus/status"
	"sigs.k8s.io/yaml"
)

// An example is a file objects/<status>-<what>.json, whose name starts with the status that kstatus must compute.
type example struct {
	name     string
	expected status.Status
	object   *unstructured.Unstructured
}

var healthOf = map[status.Status]string{
	status.CurrentStatus:     "Healthy",
	status.InProgressStatus:  "Progressing",
	status.FailedStatus:      "Degraded",
	status.TerminatingStatus: "Progressing",
}

func TestKstatusComputesTheStatusInTheName(t *testing.T) {
	for _, example := range examples(t) {
		t.Run(example.name, func(t *testing.T) { expectStatus(t, example.object, example.expected) })
	}
}

func TestArgoCDAgreesWithKstatus(t *testing.T) {
	for _, example := range examples(t) {
		t.Run(example.name, func(t *testing.T) {
			expected := healthOf[example.expected]
			if example.expected == status.InProgressStatus && isStopped(t, example.object) {
				expected = "Suspended"
			}
			expectHealth(t, example.object, expected)
		})
	}
}

func TestAStatusOfAnOlderSpecIsInProgress(t *testing.T) {
	for _, example := range examples(t) {
		if example.expected == status.TerminatingStatus {
			continue
		}
		t.Run(example.name, func(t *testing.T) {
			example.object.SetGeneration(example.object.GetGeneration() + 1)
			expectStatus(t, example.object, status.InProgressStatus)
			expectHealth(t, example.object, "Progressing")
		})
	}
}

func TestANewObjectIsInProgress(t *testing.T) {
	for _, kind := range []string{"Fleet", "ReplicationGroup", "Database", "PlacementMove"} {
		t.Run(kind, func(t *testing.T) {
			object := &unstructured.Unstructured{}
			object.SetAPIVersion("orion-db.dev/v1alpha1")
			object.SetKind(kind)
			object.SetGeneration(1)
			expectHealth(t, object, "Progressing")

			// kstatus needs the CRD's default, because it takes an object without a status for current.
			object.Object["status"] = map[string]any{"observedGeneration": int64(-1)}
			expectStatus(t, object, status.InProgressStatus)
			expectHealth(t, object, "Progressing")
		})
	}
}

func examples(t *testing.T) []example {
	t.Helper()
	paths, err := filepath.Glob("objects/*.json")
	must(t, err)
	if len(paths) == 0 {
		t.Fatal("objects/ has no examples")
	}
	var all []example
	for _, path := range paths {
		text, err := os.ReadFile(path)
		must(t, err)
		object := &unstructured.Unstructured{}
		must(t, object.UnmarshalJSON(text))
		name := strings.TrimSuffix(filepath.Base(path), ".json")
		expected, _, _ := strings.Cut(name, "-")
		all = append(all, example{name, status.Status(expected), object})
	}
	return all
}

// isStopped tells whether a user has hibernated or fenced a group. kstatus has no status for that.
func isStopped(t *testing.T, object *unstructured.Unstructured) bool {
	t.Helper()
	parsed, err := status.GetObjectWithConditions(object.Object)
	must(t, err)
	for _, condition := range parsed.Status.Conditions {
		if condition.Type == "Ready" && object.GetKind() == "ReplicationGroup" {
			return condition.Reason == "Hibernated" || condition.Reason == "Fenced"
		}
	}
	return false
}

func expectStatus(t *testing.T, object *unstructured.Unstructured, expected status.Status) {
	t.Helper()
	result, err := status.Compute(object)
	must(t, err)
	if result.Status != expected {
		t.Errorf("kstatus computes %s (%s), not %s", result.Status, result.Message, expected)
	}
}

// expectHealth runs the script without Lua's standard libraries, most of which Argo CD withholds.
func expectHealth(t *testing.T, object *unstructured.Unstructured, expected string) {
	t.Helper()
	state := lua.NewState(lua.Options{SkipOpenLibs: true})
	defer state.Close()
	lua.OpenBase(state)
	state.SetGlobal("obj", toLua(state, object.Object))
	must(t, state.DoString(script(t, object)))

	result := state.Get(-1)
	health := state.GetField(result, "status").String()
	message := lua.LVAsString(state.GetField(result, "message"))
	if health != expected {
		t.Errorf("Argo CD shows %s (%s), not %s", health, message, expected)
	}
	if health == "Degraded" && message == "" {
		t.Error("Argo CD shows no cause")
	}
}

// script returns the script that Argo CD would find for the object in the patched ConfigMap.
func script(t *testing.T, object *unstructured.Unstructured) string {
	t.Helper()
	text, err := os.ReadFile("../../config/argocd/argocd-cm.yaml")
	must(t, err)
	var patch struct{ Data map[string]string }
	must(t, yaml.Unmarshal(text, &patch))
	key := "resource.customizations.health." + object.GroupVersionKind().Group + "_" + object.GetKind()
	if patch.Data[key] == "" {
		t.Fatalf("the patch has no %s", key)
	}
	return patch.Data[key]
}

func toLua(state *lua.LState, value any) lua.LValue {
	switch value := value.(type) {
	case bool:
		return lua.LBool(value)
	case int64:
		return lua.LNumber(value)
	case float64:
		return lua.LNumber(value)
	case string:
		return lua.LString(value)
	case []any:
		table := state.NewTable()
		for _, item := range value {
			table.Append(toLua(state, item))
		}
		return table
	case map[string]any:
		table := state.NewTable()
		for key, item := range value {
			table.RawSetString(key, toLua(state, item))
		}
		return table
	}
	return lua.LNil
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
