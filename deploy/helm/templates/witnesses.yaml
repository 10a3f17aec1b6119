{{- /* Each pair has a witness of its own: a pod can be in only one disruption budget, and it is in that of its pair. */}}
{{- $program := eq .Values.form "broker" | ternary "broker" "storage" }}
{{- range $pair := include "tandem.groups" . | fromYamlArray }}
{{- with .witness }}
{{- $pod := dict "root" $ "component" "node" "group" . "program" $program "required" (eq $.Values.antiAffinity "required") }}
{{- $_ := set $pod "files" (dict $program (include "tandem.config" $pod)) }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .set }}
  labels: {{- include "tandem.labels" $pod | nindent 4 }}
  annotations:
    tandem/routed: "false"
    {{- include "tandem.securityState" $ | nindent 4 }}
spec:
  replicas: 1
  serviceName: {{ $.Release.Name }}-nodes
  podManagementPolicy: Parallel # else an upgrade would not replace a pod that is not ready
  selector:
    matchLabels: {{- include "tandem.selector" $pod | nindent 6 }}
  template:
    metadata:
      labels: {{- merge (include "tandem.selector" $pod | fromYaml) $.Values.pod.labels | toYaml | nindent 8 }}
      annotations: {{- include "tandem.annotations" $pod | indent 8 }}
    spec: {{- include "tandem.spec" (list "tandem.serverSpec" $pod) | nindent 6 }}
  volumeClaimTemplates:
    {{- $volume := mergeOverwrite $pair.volume (dict "size" "1Gi") (($.Values.witness).volume | default dict) }}
    {{- include "tandem.claim" $volume | nindent 4 }}
{{- end }}
{{- end }}
