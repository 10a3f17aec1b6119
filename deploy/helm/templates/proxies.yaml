{{- with include "tandem.proxies" . | int }}
{{- $pod := dict "root" $ "component" "proxy" "program" "proxy" "name" (print $.Release.Name "-proxy") }}
{{- $_ := set $pod "files" (dict "proxy" (include "tandem.config" $pod)) -}}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $pod.name }}
  labels: {{- include "tandem.labels" $pod | nindent 4 }}
spec:
  replicas: {{ . }}
  strategy:
    rollingUpdate: {maxUnavailable: 0}
  selector:
    matchLabels: {{- include "tandem.selector" $pod | nindent 6 }}
  template:
    metadata:
      labels:
        {{- merge (include "tandem.selector" $pod | fromYaml) $.Values.pod.labels | toYaml | nindent 8 }}
        tandem/proxy: "true"
      annotations: {{- include "tandem.annotations" $pod | indent 8 }}
    spec: {{- include "tandem.spec" (list "tandem.serverSpec" $pod) | nindent 6 }}
---
{{ include "tandem.disruptionBudget" $pod }}
{{- end }}
