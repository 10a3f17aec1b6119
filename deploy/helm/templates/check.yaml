{{- $containers := list }}
{{- range $group := include "tandem.groups" . | fromYamlArray }}
  {{- range eq $.Values.form "broker" | ternary (list "broker") (list "storage" "configsync") }}
    {{- $containers = dict "root" $ "program" . "group" $group "check" (print . "-" $group.name) | append $containers }}
  {{- end }}
  {{- with $group.witness }}
    {{- $program := eq $.Values.form "broker" | ternary "broker" "storage" }}
    {{- $containers = dict "root" $ "program" $program "group" . "check" (print "witness-" $group.name) | append $containers }}
  {{- end }}
{{- end }}
{{- if include "tandem.proxies" . | int }}
  {{- $containers = dict "root" . "program" "proxy" "check" "proxy" | append $containers }}
{{- end }}
{{- $pod := dict "root" . "component" "check" "files" dict }}
{{- range $containers }}
  {{- $_ := include "tandem.config" . | set $pod.files .check }}
{{- end }}
{{- if .Values.ledger.nodes }}
  {{- $containers = dict "root" . "program" "ledger" "check" "ledger" | append $containers }}
  {{- $_ := get (include "tandem.ledgerFiles" . | fromYaml) "ledger-0" | set $pod.files "ledger" }}
{{- end -}}
# The new images check the new configurations and certificates before any node is stopped.
apiVersion: v1
kind: Pod
metadata:
  name: {{ .Release.Name }}-check
  labels: {{- merge (include "tandem.labels" $pod | fromYaml) .Values.pod.labels | toYaml | nindent 4 }}
  annotations:
    helm.sh/hook: pre-install,pre-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
    {{- include "tandem.annotations" $pod | indent 4 }}
spec: {{- include "tandem.spec" (list "tandem.checkSpec" (set $pod "containers" $containers)) | nindent 2 }}

{{- define "tandem.checkSpec" -}}
restartPolicy: Never
{{ include "tandem.pod" . }}
containers:
  {{- range .containers }}
  - {{ include "tandem.container" . | indent 4 | trim }}
  {{- end }}
{{- end }}
