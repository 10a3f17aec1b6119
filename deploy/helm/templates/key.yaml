{{- /*
A pod makes the cluster key, unless its Secret exists. A key that a template made would be new in each `helm template`,
and would split a running cluster. The Secret belongs to no release, so it outlasts a rollback and an uninstall.
*/}}
{{- $name := print .Release.Name "-cluster-key" }}
{{- if and (eq (include "tandem.keySecret" .) $name) (not (lookup "v1" "Secret" .Release.Namespace $name)) }}
{{- $program := empty .Values.groups | ternary "ledger" (eq .Values.form "broker" | ternary "broker" "storage") }}
{{- $pod := dict "root" . "component" "key" "files" dict "program" $program "name" (print .Release.Name "-keygen") }}
{{- $spec := include "tandem.spec" (list "tandem.keySpec" $pod) | fromYaml }}
{{- $_ := unset (first $spec.containers) "args" }}
{{- $_ = set (set $spec "serviceAccountName" $pod.name) "automountServiceAccountToken" true }}
apiVersion: v1
kind: ServiceAccount
metadata: {{- include "tandem.keyMetadata" $pod | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {{- include "tandem.keyMetadata" $pod | nindent 2 }}
rules:
  - {apiGroups: [""], resources: [secrets], verbs: [create]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {{- include "tandem.keyMetadata" $pod | nindent 2 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $pod.name }}}
subjects:
  - {kind: ServiceAccount, name: {{ $pod.name }}, namespace: {{ quote .Release.Namespace }}}
---
apiVersion: v1
kind: Pod
metadata: {{- include "tandem.keyMetadata" (set $pod "isPod" true) | nindent 2 }}
spec: {{- toYaml $spec | nindent 2 }}
{{- end }}

{{- /* The pod comes after its permission, and before the check. All are deleted when they have succeeded. */}}
{{- define "tandem.keyMetadata" -}}
name: {{ .name }}
labels: {{- merge (include "tandem.labels" . | fromYaml) .root.Values.pod.labels | toYaml | nindent 2 }}
annotations:
  helm.sh/hook: pre-install,pre-upgrade
  helm.sh/hook-weight: {{ empty .isPod | ternary "-2" "-1" | quote }}
  helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
  {{- if .isPod }}
  helm.sh/hook-output-log-policy: hook-failed
  {{- include "tandem.annotations" . | indent 2 }}
  {{- end }}
{{- end }}

{{- define "tandem.keySpec" -}}
restartPolicy: Never
{{ include "tandem.pod" . }}
containers:
  - name: keygen
    {{- include "tandem.image" . | nindent 4 }}
    command: [tandemctl, rights, keygen, --kubernetes-secret, {{ include "tandem.keySecret" .root }}]
    resources:
      requests: {cpu: 10m, memory: 32Mi}
      limits: {cpu: 500m, memory: 128Mi}
{{- end }}
