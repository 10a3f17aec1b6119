{{- with $nodes := int .Values.ledger.nodes }}
{{- $group := include "tandem.ledger" $ | fromYaml }}
{{- if lt $nodes 3 }}
  {{- fail "ledger.nodes: set 3 to 7, or 0 for no ledger" }}
{{- else if gt (len $group.set) 52 }}
  {{- fail (printf "ledger: %s is longer than 52 characters; shorten the release's name" $group.set) }}
{{- end }}
{{- range $.Values.groups }}
  {{- if eq .name $group.name }}
    {{- fail "groups: the name ledger is the ledger's; give the broker group another one" }}
  {{- end }}
{{- end }}
{{- range $key, $_ := pick $.Values.ledger.config "selfId" "peers" "listen" "storePath" }}
  {{- fail (printf "ledger.config.%s: the chart sets names, addresses and the folder; remove the key" $key) }}
{{- end }}

{{- /* A node that was removed from its group is not ready. */}}
{{- if and $.Values.checkUpgrade $.Release.IsUpgrade }}
{{- range $i := untilStep $nodes 7 1 }}
  {{- range lookup "v1" "Pod" $.Release.Namespace (printf "%s-%d" $group.set $i) | dig "status" "conditions" list }}
    {{- if and (eq .type "Ready") (eq .status "True") }}
      {{- fail (printf "ledger.nodes: n%d is still a member; run `tandemctl ledger member remove n%d` first" $i $i) }}
    {{- end }}
  {{- end }}
{{- end }}
{{- end }}

{{- $pod := dict "root" $ "component" "node" "group" $group "name" $group.set "program" "ledger" "file" "ledger-$(NODE)"
  "files" (include "tandem.ledgerFiles" $ | fromYaml) "required" (eq $.Values.antiAffinity "required") }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $group.set }}
  labels: {{- include "tandem.labels" $pod | nindent 4 }}
  annotations:
    tandem/routed: "false"
    {{- include "tandem.securityState" $ | nindent 4 }}
spec:
  replicas: {{ $nodes }}
  serviceName: {{ $.Release.Name }}-nodes
  podManagementPolicy: Parallel # no node is ready before the bootstrap, which needs three
  minReadySeconds: {{ $.Values.minReadySeconds }}
  selector:
    matchLabels: {{- include "tandem.selector" $pod | nindent 6 }}
  template:
    metadata:
      labels: {{- merge (include "tandem.selector" $pod | fromYaml) $.Values.pod.labels | toYaml | nindent 8 }}
      annotations: {{- include "tandem.annotations" $pod | indent 8 }}
    spec: {{- include "tandem.spec" (list "tandem.serverSpec" $pod) | nindent 6 }}
  volumeClaimTemplates:
    {{- include "tandem.claim" (mergeOverwrite (deepCopy $.Values.volume) $.Values.ledger.volume) | nindent 4 }}
---
{{ include "tandem.disruptionBudget" $pod }}
{{- end }}
