{{- /* Only incoming connections are limited, so DNS, the archive, collectors and a standby stay reachable. */}}
{{- $policy := .Values.networkPolicy | default dict }}
{{- $enabled := dig "enabled" "auto" $policy | toString }}
{{- if ne $enabled "false" }}
{{- /* While nobody is listed, those who usually call the nodes still reach them. The cluster key guards these ports. */}}
{{- $usual := and (eq $enabled "auto") (not $policy.clients) (not $policy.trusted) }}
{{- range .Values.groups }}
  {{- if and .standby (not $policy.trusted) (not $usual) }}
    {{- fail (printf "networkPolicy.trusted: the standby of %s could not connect; add its address" .name) }}
  {{- end }}
{{- end }}
{{- $own := dict "app.kubernetes.io/name" "tandem" "app.kubernetes.io/instance" .Release.Name }}
{{- $labels := include "tandem.labels" (dict "root" . "component" "network") }}
{{- $prometheus := dict "matchLabels" (dict "app.kubernetes.io/name" "prometheus") }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ .Release.Name }}-nodes
  labels: {{- $labels | nindent 4 }}
spec:
  podSelector: {matchLabels: {{ toJson $own }}}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector: {matchLabels: {{ toJson $own }}}
        {{- range $policy.trusted }}
        - {{ toJson . }}
        {{- end }}
    - from: {{ $policy.metrics | default (list (dict "namespaceSelector" dict "podSelector" $prometheus)) | toJson }}
      ports:
        {{- range list "storage" "configsync" "proxy" "ledger" }}
        - port: {{ include "tandem.debugPort" (dict "program" .) }}
        {{- end }}
    {{- if and $usual .Values.groups }}
    - from:
        - podSelector: {}
        - {namespaceSelector: {}, podSelector: {matchLabels: {app.kubernetes.io/name: tandem}}}
      ports: [{port: 10911}, {port: 10921}]
    {{- end }}

{{- $endpoints := list }}
{{- range .Values.groups }}
  {{- if and .standby $usual }}
    {{- $endpoints = dict "name" (print .name "-standby") "pods" (dict "tandem/group" .name) "ports" (list 10911 10912 10921) | append $endpoints }}
  {{- end }}
{{- end }}
{{- if .Values.groups }}
  {{- $classic := include "tandem.classicPorts" . | fromYaml | values }}
  {{- $ports := include "tandem.vipPorts" . | fromYaml | values | concat $classic | sortAlpha | default (list 8079) }}
  {{- $endpoints = dict "name" "proxy" "pods" (dict "tandem/proxy" "true") "ports" (prepend $ports 8081) | append $endpoints }}
{{- end }}
{{- if .Values.ledger.nodes }}
  {{- $endpoints = dict "name" "ledger" "pods" (dict "tandem/group" "ledger") "ports" (list 20911) | append $endpoints }}
{{- end }}
{{- range $endpoints }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $.Release.Name }}-{{ .name }}-clients
  labels: {{- $labels | nindent 4 }}
spec:
  podSelector: {matchLabels: {{ merge .pods $own | toJson }}}
  policyTypes: [Ingress]
  ingress:
    - ports:
        {{- range .ports }}
        - port: {{ . }}
        {{- end }}
      {{- with $policy.clients }}
      from: {{ toJson . }}
      {{- end }}
{{- end }}
{{- end }}
