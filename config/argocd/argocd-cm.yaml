# Generated from health.lua by config/generate. This patch teaches Argo CD the health of Orion's kinds:
#   kubectl -n argocd patch configmap argocd-cm --patch-file config/argocd/argocd-cm.yaml
apiVersion: v1
kind: ConfigMap
metadata:
  name: argocd-cm
data:
  resource.customizations.health.orion-db.dev_Fleet: |
    -- The health of any of Orion's kinds for Argo CD, which passes the object in `obj`.
    local status = obj.status or {}
    local conditions = {}
    for _, condition in ipairs(status.conditions or {}) do
      conditions[condition.type] = condition
    end

    local function is_true(condition)
      return condition ~= nil and condition.status == "True"
    end

    local function health(word, condition)
      return { status = word, message = condition.reason .. ": " .. condition.message }
    end

    if obj.metadata.deletionTimestamp ~= nil then
      return { status = "Progressing", message = status.message or "The object is being deleted" }
    end
    if status.observedGeneration ~= obj.metadata.generation then
      return { status = "Progressing", message = "The operator has not seen this spec yet" }
    end
    if is_true(conditions.Stalled) then
      return health("Degraded", conditions.Stalled)
    end
    if is_true(conditions.Reconciling) then
      return health("Progressing", conditions.Reconciling)
    end

    if obj.kind == "PlacementMove" then
      local finished = { Completed = "Healthy", Cancelled = "Healthy", Failed = "Degraded" }
      return { status = finished[status.phase or ""] or "Progressing", message = status.message }
    end

    local ready = conditions.Ready
    if ready == nil then
      return { status = "Progressing", message = "The operator has not reported the condition Ready yet" }
    end
    if is_true(ready) then
      return { status = "Healthy", message = status.message }
    end
    -- A user has stopped the group, or paused the rollout.
    if ready.reason == "Hibernated" or ready.reason == "Fenced" or ready.reason == "RolloutPaused" then
      return health("Suspended", ready)
    end
    return health("Progressing", ready)
  resource.customizations.health.orion-db.dev_ReplicationGroup: |
    -- The health of any of Orion's kinds for Argo CD, which passes the object in `obj`.
    local status = obj.status or {}
    local conditions = {}
    for _, condition in ipairs(status.conditions or {}) do
      conditions[condition.type] = condition
    end

    local function is_true(condition)
      return condition ~= nil and condition.status == "True"
    end

    local function health(word, condition)
      return { status = word, message = condition.reason .. ": " .. condition.message }
    end

    if obj.metadata.deletionTimestamp ~= nil then
      return { status = "Progressing", message = status.message or "The object is being deleted" }
    end
    if status.observedGeneration ~= obj.metadata.generation then
      return { status = "Progressing", message = "The operator has not seen this spec yet" }
    end
    if is_true(conditions.Stalled) then
      return health("Degraded", conditions.Stalled)
    end
    if is_true(conditions.Reconciling) then
      return health("Progressing", conditions.Reconciling)
    end

    if obj.kind == "PlacementMove" then
      local finished = { Completed = "Healthy", Cancelled = "Healthy", Failed = "Degraded" }
      return { status = finished[status.phase or ""] or "Progressing", message = status.message }
    end

    local ready = conditions.Ready
    if ready == nil then
      return { status = "Progressing", message = "The operator has not reported the condition Ready yet" }
    end
    if is_true(ready) then
      return { status = "Healthy", message = status.message }
    end
    -- A user has stopped the group, or paused the rollout.
    if ready.reason == "Hibernated" or ready.reason == "Fenced" or ready.reason == "RolloutPaused" then
      return health("Suspended", ready)
    end
    return health("Progressing", ready)
  resource.customizations.health.orion-db.dev_Database: |
    -- The health of any of Orion's kinds for Argo CD, which passes the object in `obj`.
    local status = obj.status or {}
    local conditions = {}
    for _, condition in ipairs(status.conditions or {}) do
      conditions[condition.type] = condition
    end

    local function is_true(condition)
      return condition ~= nil and condition.status == "True"
    end

    local function health(word, condition)
      return { status = word, message = condition.reason .. ": " .. condition.message }
    end

    if obj.metadata.deletionTimestamp ~= nil then
      return { status = "Progressing", message = status.message or "The object is being deleted" }
    end
    if status.observedGeneration ~= obj.metadata.generation then
      return { status = "Progressing", message = "The operator has not seen this spec yet" }
    end
    if is_true(conditions.Stalled) then
      return health("Degraded", conditions.Stalled)
    end
    if is_true(conditions.Reconciling) then
      return health("Progressing", conditions.Reconciling)
    end

    if obj.kind == "PlacementMove" then
      local finished = { Completed = "Healthy", Cancelled = "Healthy", Failed = "Degraded" }
      return { status = finished[status.phase or ""] or "Progressing", message = status.message }
    end

    local ready = conditions.Ready
    if ready == nil then
      return { status = "Progressing", message = "The operator has not reported the condition Ready yet" }
    end
    if is_true(ready) then
      return { status = "Healthy", message = status.message }
    end
    -- A user has stopped the group, or paused the rollout.
    if ready.reason == "Hibernated" or ready.reason == "Fenced" or ready.reason == "RolloutPaused" then
      return health("Suspended", ready)
    end
    return health("Progressing", ready)
  resource.customizations.health.orion-db.dev_PlacementMove: |
    -- The health of any of Orion's kinds for Argo CD, which passes the object in `obj`.
    local status = obj.status or {}
    local conditions = {}
    for _, condition in ipairs(status.conditions or {}) do
      conditions[condition.type] = condition
    end

    local function is_true(condition)
      return condition ~= nil and condition.status == "True"
    end

    local function health(word, condition)
      return { status = word, message = condition.reason .. ": " .. condition.message }
    end

    if obj.metadata.deletionTimestamp ~= nil then
      return { status = "Progressing", message = status.message or "The object is being deleted" }
    end
    if status.observedGeneration ~= obj.metadata.generation then
      return { status = "Progressing", message = "The operator has not seen this spec yet" }
    end
    if is_true(conditions.Stalled) then
      return health("Degraded", conditions.Stalled)
    end
    if is_true(conditions.Reconciling) then
      return health("Progressing", conditions.Reconciling)
    end

    if obj.kind == "PlacementMove" then
      local finished = { Completed = "Healthy", Cancelled = "Healthy", Failed = "Degraded" }
      return { status = finished[status.phase or ""] or "Progressing", message = status.message }
    end

    local ready = conditions.Ready
    if ready == nil then
      return { status = "Progressing", message = "The operator has not reported the condition Ready yet" }
    end
    if is_true(ready) then
      return { status = "Healthy", message = status.message }
    end
    -- A user has stopped the group, or paused the rollout.
    if ready.reason == "Hibernated" or ready.reason == "Fenced" or ready.reason == "RolloutPaused" then
      return health("Suspended", ready)
    end
    return health("Progressing", ready)
  resource.customizations.health.orion-db.dev_MigrationRollout: |
    -- The health of any of Orion's kinds for Argo CD, which passes the object in `obj`.
    local status = obj.status or {}
    local conditions = {}
    for _, condition in ipairs(status.conditions or {}) do
      conditions[condition.type] = condition
    end

    local function is_true(condition)
      return condition ~= nil and condition.status == "True"
    end

    local function health(word, condition)
      return { status = word, message = condition.reason .. ": " .. condition.message }
    end

    if obj.metadata.deletionTimestamp ~= nil then
      return { status = "Progressing", message = status.message or "The object is being deleted" }
    end
    if status.observedGeneration ~= obj.metadata.generation then
      return { status = "Progressing", message = "The operator has not seen this spec yet" }
    end
    if is_true(conditions.Stalled) then
      return health("Degraded", conditions.Stalled)
    end
    if is_true(conditions.Reconciling) then
      return health("Progressing", conditions.Reconciling)
    end

    if obj.kind == "PlacementMove" then
      local finished = { Completed = "Healthy", Cancelled = "Healthy", Failed = "Degraded" }
      return { status = finished[status.phase or ""] or "Progressing", message = status.message }
    end

    local ready = conditions.Ready
    if ready == nil then
      return { status = "Progressing", message = "The operator has not reported the condition Ready yet" }
    end
    if is_true(ready) then
      return { status = "Healthy", message = status.message }
    end
    -- A user has stopped the group, or paused the rollout.
    if ready.reason == "Hibernated" or ready.reason == "Fenced" or ready.reason == "RolloutPaused" then
      return health("Suspended", ready)
    end
    return health("Progressing", ready)
