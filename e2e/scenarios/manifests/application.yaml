# An application in a namespace of its own: its database lies in a group elsewhere, its Secret and Service are beside it. The database
# begins with what a dump of sqlite3 says.
apiVersion: v1
kind: Namespace
metadata:
  name: application
  labels:
    pod-security.kubernetes.io/enforce: restricted
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: notes
  namespace: application
data:
  dump.sql: |
    PRAGMA foreign_keys=OFF;
    BEGIN TRANSACTION;
    CREATE TABLE note (id INTEGER PRIMARY KEY, text TEXT NOT NULL);
    INSERT INTO note VALUES(1,'of the dump');
    COMMIT;
---
apiVersion: orion-db.dev/v1alpha1
kind: Database
metadata:
  name: notes
  namespace: application
spec:
  groupRef:
    name: main
    namespace: data
  deletionPolicy: Delete
  source:
    sqlDump:
      configMap: {name: notes, key: dump.sql}
---
apiVersion: v1
kind: Pod
metadata:
  name: writer
  namespace: application
spec:
  # The Secret comes with the database; until then the pod waits.
  restartPolicy: OnFailure
  automountServiceAccountToken: false
  enableServiceLinks: false
  securityContext:
    runAsNonRoot: true
    runAsUser: 65532
    runAsGroup: 65532
    seccompProfile:
      type: RuntimeDefault
  containers:
  - name: writer
    image: application:0.3.0
    imagePullPolicy: IfNotPresent
    envFrom:
    - secretRef:
        name: notes-db
    env:
    - name: PORT
      valueFrom: {secretKeyRef: {name: notes-db, key: port}}
    - name: DATABASE
      valueFrom: {secretKeyRef: {name: notes-db, key: database}}
    - name: ORION_SERVICE_URL
      value: http://notes:$(PORT)/$(DATABASE)/
    securityContext:
      allowPrivilegeEscalation: false
      readOnlyRootFilesystem: true
      capabilities:
        drop: [ALL]
