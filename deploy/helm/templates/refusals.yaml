{{- /* What cannot work and the schema cannot express or explain. This file renders nothing. */}}
{{- if eq (toString .Values.enabled) "false" }}
  {{- fail "enabled: false has no effect here; name this value in the `condition` of the parent chart's dependency" }}
{{- end }}
{{- $groups := dict }}
{{- $routed := false }}
{{- range include "tandem.groups" . | fromYamlArray }}
  {{- $required := dig "ha" "required" 1 .storage | int }}
  {{- $failover := dig "ha" "failover" nil .storage }}
  {{- $role := dig "ha" "masterRole" (.storage.brokerRole | default "SYNC_MASTER") .storage }}
  {{- $set := (.witness).set | default .set }}
  {{- if hasKey $groups .name }}
    {{- fail (printf "groups: %s is listed twice" .name) }}
  {{- else if gt (len $set) 52 }}
    {{- fail (printf "groups: %s is longer than 52 characters; shorten the group's or the release's name" $set) }}
  {{- else if and .witness (or (ne (upper $role) "SYNC_MASTER") (eq (toString $failover) "false")) }}
    {{- fail (printf "group %s: a pair has a witness, which needs a SYNC_MASTER and storage.ha.failover" .name) }}
  {{- else if and .witness (dig "ha" "witness" "" .storage) }}
    {{- fail (printf "group %s: the chart gives a pair its witness; remove storage.ha.witness" .name) }}
  {{- else if and $failover (eq (int .nodes) 1) }}
    {{- fail (printf "group %s: storage.ha.failover needs 2 nodes or more" .name) }}
  {{- else if and (gt $required 1) (ge (mul 2 $required) (int .nodes)) (ne (toString $failover) "false") }}
    {{- fail (printf "group %s: storage.ha.required %d needs %d nodes" .name $required (mul 2 $required | add1)) }}
  {{- end }}
  {{- range $section, $keys := dict "storage" .storage "configsync" .configsync "proxy" $.Values.proxy }}
    {{- range $key, $_ := pick $keys "listen" "haListen" "advertise" "haAdvertise"
        "brokerId" "brokerName" "brokerClusterName" "storePathRootDir" }}
      {{- fail (printf "%s.%s: the chart sets names, addresses and the folder; remove the key" $section $key) }}
    {{- end }}
  {{- end }}
  {{- $_ := set $groups .name . }}
  {{- $routed = or $routed .routed }}
{{- end }}
{{- range $groups }}
  {{- if and .witness (hasKey $groups .witness.name) }}
    {{- fail (printf "groups: %s is the name of a witness; give the broker group another one" .witness.name) }}
  {{- end }}
{{- end }}
{{- if not (or $groups .Values.ledger.nodes) }}
  {{- fail "groups: name at least one, or set ledger.nodes" }}
{{- else if and (not $routed) (or $groups (include "tandem.proxies" . | int)) }}
  {{- fail "groups: none is routed, and a proxy needs at least one" }}
{{- end }}
{{- $proxies := include "tandem.proxies" . | int }}
{{- if and (eq .Values.form "services") (not $proxies) }}
  {{- fail "proxies: the form services needs at least 1" }}
{{- end }}

{{- if and .Values.groups (ne .Values.service.type "ClusterIP") (ne (include "tandem.rightsMode" .) "enforce") (not .Values.rights.openTo) }}
  {{- fail (printf "service.type: a %s hides its clients' addresses, so all who reach it could send and consume; enforce ACLs, or list the clients' ranges in rights.openTo"
    .Values.service.type) }}
{{- end }}

{{- if include "tandem.hasACLs" . }}
  {{- if not (or (include "tandem.callsByTLS" .) .Values.rights.allowPlainText) }}
    {{- fail "rights.keySecret: without TLS, tokens can be read on the network; set tls.nodeSecret, or rights.allowPlainText" }}
  {{- else if and .Values.rights.home (not (hasKey $groups .Values.rights.home)) }}
    {{- fail (printf "rights.home: %s is none of groups" .Values.rights.home) }}
  {{- end }}
{{- end }}

{{- /*
A ledger that enforces ACLs without accounts refuses every application. A pod's variables or arguments may name their
source too. A ledger that already runs with enforced ACLs may have a saved copy, so its upgrades pass.
*/}}
{{- if .Values.ledger.nodes }}
  {{- $rights := (get (include "tandem.ledgerFiles" . | fromYaml) "ledger-0" | fromYaml).rights }}
  {{- $pod := list .Values.pod.env .Values.pod.spec | toJson }}
  {{- if and (eq (toString $rights.mode | lower) "enforce") (not $rights.source) (not $rights.file)
      (not (regexMatch "(?i)rights[._](source|file|mode)|envFrom" $pod)) }}
    {{- $runs := .Release.IsUpgrade }}
    {{- if and $runs .Values.checkUpgrade }}
      {{- $set := lookup "apps/v1" "StatefulSet" .Release.Namespace (include "tandem.ledger" . | fromYaml).set }}
      {{- $was := dig "metadata" "annotations" dict $set }}
      {{- $runs = eq (get $was "tandem/rights") "enforce" }}
    {{- end }}
    {{- if not $runs }}
      {{- fail "ledger: it enforces ACLs, and has no source of accounts; set ledger.config.rights.source or ledger.config.rights.file" }}
    {{- end }}
  {{- end }}
{{- end }}

{{- /* Changes of a running release that are safe only in steps. */}}
{{- if and .Values.checkUpgrade .Release.IsUpgrade }}
{{- range (lookup "v1" "Pod" $.Release.Namespace "").items }}
  {{- $labels := .metadata.labels | default dict }}
  {{- if and (eq (get $labels "app.kubernetes.io/name") "tandem") (eq (get $labels "app.kubernetes.io/instance") $.Release.Name)
      (has (get $labels "app.kubernetes.io/component") (list "node" "proxy"))
      (eq .status.phase "Running") (not .metadata.deletionTimestamp) }}
    {{- include "tandem.checkKey" (dict "root" $ "pod" .) }}
  {{- end }}
{{- end }}
{{- range (lookup "apps/v1" "StatefulSet" $.Release.Namespace "").items }}
  {{- $labels := .metadata.labels | default dict }}
  {{- $name := get $labels "tandem/group" }}
  {{- if and $name (eq (get $labels "app.kubernetes.io/instance") $.Release.Name) }}
    {{- include "tandem.checkSecuritySteps" (dict "root" $ "was" .metadata.annotations) }}
    {{- $next := get $groups $name }}
    {{- $nodes := int .spec.replicas }}
    {{- if not $next }}
      {{- if eq (get .metadata.annotations "tandem/routed") "true" }}
        {{- fail (printf "groups: %s is missing, and clients use it; drain it and set `routed: false` first" $name) }}
      {{- end }}
    {{- else if and (ne $nodes (int $next.nodes)) (eq (min $nodes $next.nodes) 1) }}
      {{- fail (printf "group %s: a group cannot change from or to 1 node; add a new group instead" $name) }}
    {{- else if and (ne $nodes (int $next.nodes)) (eq (min $nodes $next.nodes) 2) }}
      {{- fail (printf "group %s: a group cannot change from or to 2 nodes; add a new group instead" $name) }}
    {{- else if and $nodes (gt (sub (max $nodes $next.nodes) (min $nodes $next.nodes)) 1) }}
      {{- fail (printf "group %s: it has %d nodes; add or remove one in each upgrade" $name $nodes) }}
    {{- else if and (not $proxies) (eq (get .spec.template.metadata.labels "tandem/proxy") "false") }}
      {{- fail "proxies: they would stop before the first broker runs; keep them in this upgrade (--set proxies=2)" }}
    {{- end }}
  {{- end }}
{{- end }}
{{- end }}
