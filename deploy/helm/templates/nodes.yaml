{{- $isBroker := eq .Values.form "broker" }}
{{- $main := $isBroker | ternary "broker" "storage" }}
{{- range include "tandem.groups" . | fromYamlArray }}
{{- $files := dict }}
{{- $pod := dict "root" $ "component" "node" "group" . "name" .set "files" $files }}
{{- $_ := set $pod "required" (eq $.Values.antiAffinity "required") }}
{{- range $isBroker | ternary (list "broker") (list "storage" "configsync") }}
  {{- $_ := include "tandem.config" (set $pod "program" .) | set $files . }}
{{- end }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .set }}
  labels: {{- include "tandem.labels" $pod | nindent 4 }}
  annotations:
    tandem/routed: {{ quote .routed }}
    {{- include "tandem.securityState" $ | nindent 4 }}
spec:
  replicas: {{ .nodes }}
  serviceName: {{ $.Release.Name }}-nodes
  podManagementPolicy: Parallel # no node of a new group is ready until all of them run
  minReadySeconds: {{ $.Values.minReadySeconds }}
  selector:
    matchLabels: {{- include "tandem.selector" $pod | nindent 6 }}
  template:
    metadata:
      labels:
        {{- merge (include "tandem.selector" $pod | fromYaml) $.Values.pod.labels | toYaml | nindent 8 }}
        tandem/proxy: {{ quote $isBroker }}
      annotations:
        kubectl.kubernetes.io/default-container: {{ $main }}
        {{- include "tandem.annotations" $pod | indent 8 }}
    spec: {{- include "tandem.spec" (list "tandem.serverSpec" (set $pod "program" $main)) | nindent 6 }}
  volumeClaimTemplates:
    {{- include "tandem.claim" .volume | nindent 4 }}
---
{{ include "tandem.disruptionBudget" $pod }}
{{- end }}
