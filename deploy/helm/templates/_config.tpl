{{/* The broker groups and the configurations of the programs. A template that returns data returns it as YAML. */}}

{{/* The domain of all nodes. A pod finds its own full name in /etc/hosts, and so needs no DNS to reach itself. */}}
{{- define "tandem.domain" -}}
{{ .Release.Name }}-nodes.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{/*
The list of groups, each with the defaults filled in, the name of its StatefulSet, and its hosts.
A pair has a `witness`, which looks like a group of one host. Its `voters` name the two, whose pods must not fail together.
*/}}
{{- define "tandem.groups" -}}
{{- $all := list }}
{{- range .Values.groups }}
  {{- $group := pick $.Values "nodes" "volume" "storage" "configsync" | deepCopy }}
  {{- $group = mergeOverwrite $group (dict "routed" true "set" (printf "%s-%s" $.Release.Name .name)) (deepCopy .) }}
  {{- $hosts := list }}
  {{- range until (int $group.nodes) }}
    {{- $hosts = printf "%s-%d.%s" $group.set . (include "tandem.domain" $) | append $hosts }}
  {{- end }}
  {{- if eq (int $group.nodes) 2 }}
    {{- $witness := dict "name" (print .name "-witness") "set" (print $group.set "-witness") "isWitness" true }}
    {{- $_ := printf "%s-0.%s" $witness.set (include "tandem.domain" $) | list | set $witness "hosts" }}
    {{- $_ = pick $group.storage "tls" | set $witness "storage" }}
    {{- $_ = list .name $witness.name | set $witness "voters" }}
    {{- $_ = set (set $group "witness" $witness) "voters" $witness.voters }}
  {{- end }}
  {{- $all = set $group "hosts" $hosts | append $all }}
{{- end }}
{{- toYaml $all }}
{{- end }}

{{/* The number of proxies in pods of their own. */}}
{{- define "tandem.proxies" -}}
{{ kindIs "invalid" .Values.proxies | ternary (eq .Values.form "services" | ternary 2 0) .Values.proxies | int }}
{{- end }}

{{/* Takes a group and a port. Returns the addresses of its nodes, separated by commas. */}}
{{- define "tandem.addresses" -}}
{{ join (printf ":%d," .port) .group.hosts }}:{{ .port }}
{{- end }}

{{/*
The ports for classic clients by routed group, where there are several. A port follows from the group's own values alone:
with the port of another group, a client with an old route would commit its offsets there.
*/}}
{{- define "tandem.classicPorts" -}}
{{- $ports := dict }}
{{- range include "tandem.groups" . | fromYamlArray }}
  {{- if .routed }}
    {{- $port := mod (adler32sum .name | atoi) 9973 | add 20000 | coalesce .classicPort | int | toString }}
    {{- if has $port (omit $ports .name | values) }}
      {{- fail (printf "groups: %s would have the port %s of another group; give the newer one a classicPort" .name $port) }}
    {{- end }}
    {{- $_ := set $ports .name $port }}
  {{- end }}
{{- end }}
{{- range include "tandem.groups" . | fromYamlArray }}
  {{- if and .routed .classicPort }}
    {{- range $near := list (sub .classicPort 2) (add .classicPort 2) }}
      {{- if has (toString $near) (values $ports) }}
        {{- fail (printf "groups: a classicPort is two away from the port %d, and would take a vip- port" $near) }}
      {{- end }}
    {{- end }}
  {{- end }}
{{- end }}
{{- gt (len $ports) 1 | ternary $ports dict | toYaml }}
{{- end }}

{{/* The ports two below those, where Java clients up to 4.5.0 send, unless another group has that port. */}}
{{- define "tandem.vipPorts" -}}
{{- $taken := include "tandem.classicPorts" . | fromYaml }}
{{- $ports := dict }}
{{- range $name, $port := $taken }}
  {{- $below := sub (atoi $port) 2 | toString }}
  {{- if not (has $below (values $taken)) }}
    {{- $_ := set $ports $name $below }}
  {{- end }}
{{- end }}
{{- toYaml $ports }}
{{- end }}

{{- define "tandem.service" -}}
{{ .Release.Name }}.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{/* The keys that the chart sets for a service, in either form. The values have the last word. */}}
{{- define "tandem.keys.storage" -}}
readyOnlyInSync: true
{{- with .root.Values.archive }}
{{- if or .url .credentialsSecret }}
archive:
  {{- with .url }}
  url: {{ quote . }}
  {{- end }}
  {{- if .credentialsSecret }}
  credentialsFile: /archive-key/credentials
  {{- end }}
{{- end }}
{{- end }}
{{- if .root.Values.tls.nodeSecret }}
tls: {{ include "tandem.nodeTLS" .root | nindent 2 }}
ha:
  tls: {{ eq .root.Values.tls.mode "require" | ternary "require" "prefer" }}
{{- end }}
{{- end }}

{{- define "tandem.keys.proxy" -}}
{{- range $key, $port := dict "storages" 10911 "configsyncs" 10921 }}
{{ $key }}:
  {{- range $group := include "tandem.groups" $.root | fromYamlArray }}
  {{- range $group.routed | ternary $group.hosts list }}
  - {{ $group.name }}/{{ . }}:{{ $port }}
  {{- end }}
  {{- end }}
{{- end }}
{{- if ne (.root.Values.adminAPI | default "auto") "auto" }}
adminAPI: {{ .root.Values.adminAPI | quote }}
{{- end }}
classic:
  clusterName: {{ .root.Values.clusterName | default .root.Release.Name | quote }}
  allowAdmin: {{ (.root.Values.classic).allowAdmin | default false }}
  advertise:
    - {{ (.root.Values.classic).host | default (include "tandem.service" .root) }}:{{ .root.Values.service.port }}
  {{- with include "tandem.classicPorts" .root | fromYaml }}
  listen:
    {{- range $name, $port := . }}
    - {{ $name }}/:{{ $port }}
    {{- end }}
    {{- range $name, $port := include "tandem.vipPorts" $.root | fromYaml }}
    - {{ $name }}/:{{ $port }}
    {{- end }}
  {{- end }}
{{- with .root.Values.storage.maxMessageSize }}
maxMessageSize: {{ toYaml . }}
{{- end }}
{{- if include "tandem.callsByTLS" .root }}
brokerTls: {{ include "tandem.nodeFiles" . | nindent 2 }}
{{- end }}
{{- if .root.Values.tls.proxySecret }}
tls: {certFile: /tls/proxy/tls.crt, keyFile: /tls/proxy/tls.key}
{{- else if .root.Values.tls.nodeSecret }}
tls: {certFile: /tls/node/tls.crt, keyFile: /tls/node/tls.key} # rights refuse a self-signed one
{{- end }}
{{- end }}

{{- define "tandem.keys.node" -}}
brokerClusterName: {{ .root.Values.clusterName | default .root.Release.Name | quote }}
brokerName: {{ .group.name }}
storePathRootDir: /data
{{- end }}

{{/* Each program's configuration without the values. Each takes the root, and the group unless it is the proxy. */}}
{{- define "tandem.config.broker" -}}
{{ include "tandem.keys.node" . }}
nodes: {{ toJson .group.hosts }}
{{- with .group.standby }}
standby: {{ toJson . }}
{{- end }}
{{- with .group.witness }}
witness: {{ first .hosts }}
{{- end }}
storage: {{ include "tandem.keys.storage" . | nindent 2 }}
proxy: {{ include "tandem.keys.proxy" . | nindent 2 }}
{{- end }}

{{- define "tandem.config.storage" -}}
{{ include "tandem.keys.node" . }}
listen: ":10911"
haListen: ":10912"
{{- $keys := include "tandem.keys.storage" . | fromYaml }}
{{ omit $keys "ha" | toYaml }}
{{- $replicates := gt (int .group.nodes) 1 }}
{{- if or $replicates .group.standby }}
{{- $role := dig "ha" "masterRole" (.group.storage.brokerRole | default (ternary "SYNC_MASTER" "ASYNC_MASTER" $replicates)) .group.storage }}
brokerRole: {{ $role }} # on all nodes: a new group chooses one of them
ha:
  {{- with $keys.ha }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
  peers: {{ include "tandem.addresses" (dict "group" .group "port" 10911) | splitList "," | toJson }}
  failover: {{ and $replicates (eq (upper $role) "SYNC_MASTER") }}
  {{- with .group.standby }}
  standby: ["{{ first . }}:10911"]
  {{- end }}
  {{- with .group.witness }}
  witness: {{ first .hosts }}:10911
  {{- end }}
{{- end }}
{{- end }}

{{- define "tandem.config.configsync" -}}
{{ include "tandem.keys.node" . }}
listen: ":10921"
{{- with .group.standby }}
standby: ["{{ first . }}:10921"]
{{- end }}
{{- if or (gt (int .group.nodes) 1) .group.standby }}
peers: {{ include "tandem.addresses" (dict "group" .group "port" 10921) | splitList "," | toJson }}
{{- end }}
{{- with mergeOverwrite (include "tandem.keys.storage" . | fromYaml) .group.storage }}
tls: {{ .tls | default dict | toJson }}
{{- end }}
{{- end }}

{{- define "tandem.config.proxy" -}}
listen: ":8081"
{{ include "tandem.keys.proxy" . }}
{{- end }}

{{/* A witness runs the program of its pair's nodes. Of the storage's keys it takes only tls. */}}
{{- define "tandem.config.witness" -}}
{{ omit (include "tandem.keys.node" . | fromYaml) "brokerName" | toYaml }}
{{- $keys := pick (include "tandem.keys.storage" . | fromYaml) "tls" | merge (dict "brokerRole" "WITNESS" "listen" ":10911") }}
{{ eq .program "broker" | ternary (dict "storage" $keys) $keys | toYaml }}
{{- end }}

{{- define "tandem.debugPort" -}}
{{ get (dict "broker" 10913 "storage" 10913 "configsync" 10923 "proxy" 8083 "ledger" 20913) .program }}
{{- end }}

{{/* Takes the root, a program and its group. Returns the program's file. */}}
{{- define "tandem.config" -}}
{{- $values := .root.Values }}
{{- $sections := dict "storage" (.group).storage "configsync" (.group).configsync "proxy" $values.proxy | deepCopy }}
{{- $isBroker := eq .program "broker" }}
{{- $waits := and (has .program (list "broker" "proxy")) (not (empty (($values.proxy).classic).drainTimeout)) }}
{{- $common := dict "rights" (include "tandem.rights" . | fromYaml)
  "telemetry" (set (deepCopy $values.telemetry) "debugListen" (printf ":%s" (include "tandem.debugPort" .)))
  "shutdownTimeout" ($isBroker | ternary 3 1 | mul $values.shutdownSeconds | add ($waits | ternary 35 0) | printf "%ds") }}
{{- $kind := .program }}
{{- if (.group).isWitness }}
  {{- $kind = "witness" }}
  {{- $sections = pick $sections "storage" }}
{{- end }}
{{- $config := include (print "tandem.config." $kind) . | fromYaml }}
{{- mergeOverwrite $config $common ($isBroker | ternary $sections (get $sections .program)) | toYaml }}
{{- end }}

{{/* Takes the same. Returns the arguments that differ from node to node; the variable NODE has the pod's index. */}}
{{- define "tandem.args" -}}
{{- $host := printf "%s-$(NODE).%s" (.group).set (include "tandem.domain" .root) }}
{{- if (.group).isWitness }}
{{- else if eq .program "broker" }}
- -node=$(NODE)
{{- else if eq .program "storage" }}
- -set=brokerId=$(NODE)
- -set=advertise={{ $host }}:10911
- -set=haAdvertise={{ $host }}:10912
- -set=configsync.address={{ $host }}:10921
{{- else if eq .program "configsync" }}
- -set=brokerId=$(NODE)
- -set=advertise={{ $host }}:10921
- -set=storage.address={{ $host }}:10911
{{- end }}
{{- end }}
