{{/* TLS between the nodes, and rights. */}}

{{- define "tandem.nodeFiles" -}}
certFile: /tls/node/tls.crt
keyFile: /tls/node/tls.key
caFile: /tls/node/ca.crt
{{- end }}

{{/* The section tls of a node. */}}
{{- define "tandem.nodeTLS" -}}
{{ include "tandem.nodeFiles" . }}
requireClientCert: true
mode: {{ .Values.tls.mode }}
{{- end }}

{{/* Empty while some nodes may speak no TLS. */}}
{{- define "tandem.callsByTLS" -}}
{{ if and .Values.tls.nodeSecret (ne .Values.tls.mode "accept") }}true{{ end }}
{{- end }}

{{/* The name of the broker group that takes changes of accounts; empty without rights or without groups. */}}
{{- define "tandem.rightsHome" -}}
{{ if and .Values.rights.keySecret .Values.groups }}{{ .Values.rights.home | default (first .Values.groups).name }}{{ end }}
{{- end }}

{{/* Takes the root, a program and its group. Returns the program's section rights, if it has one. */}}
{{- define "tandem.rights" -}}
{{- $rights := .root.Values.rights }}
{{- if $rights.keySecret }}
mode: {{ $rights.mode }}
keyFile: /rights/cluster.key
allowPlainText: {{ $rights.allowPlainText | default false }}
{{- $key := get (dict "broker" "home" "configsync" "home" "ledger" "source") .program }}
{{- if (.group).isWitness }}
{{- $key = "source" }}
{{- end }}
{{- range include "tandem.groups" .root | fromYamlArray }}
{{- if and $key (eq .name (include "tandem.rightsHome" $.root)) (ne .name (($.group).name | default "")) }}
{{ $key }}: {{ include "tandem.addresses" (dict "group" . "port" 10921) | splitList "," | toJson }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{/* The annotations of a StatefulSet by which the next upgrade knows its steps. */}}
{{- define "tandem.securityState" -}}
tandem/tls: {{ empty .Values.tls.nodeSecret | ternary "off" .Values.tls.mode | quote }}
tandem/rights: {{ empty .Values.rights.keySecret | ternary "off" .Values.rights.mode | quote }}
tandem/rights-home: {{ include "tandem.rightsHome" . | quote }}
{{- end }}

{{/* Takes the root, and such annotations as `was`. Fails where old and new pods could not talk to each other. */}}
{{- define "tandem.checkSecuritySteps" -}}
{{- $next := include "tandem.securityState" .root | fromYaml }}
{{- range $key, $steps := dict "tls" (list "off" "accept" "dial" "require") "rights" (list "off" "audit" "enforce") }}
  {{- $from := get $.was (print "tandem/" $key) }}
  {{- $to := get $next (print "tandem/" $key) }}
  {{- $places := dict }}
  {{- range $i, $step := $steps }}
    {{- $_ := set $places $step $i }}
  {{- end }}
  {{- if and $from (not (has (sub (get $places $to) (get $places $from) | int) (list -1 0 1))) }}
    {{- fail (printf "%s.mode: the release has %s, and cannot go to %s at once; take one step of %s in each upgrade"
      $key $from $to (join ", " $steps)) }}
  {{- end }}
{{- end }}
{{- $from := get .was "tandem/rights-home" }}
{{- $to := get $next "tandem/rights-home" }}
{{- if and $from $to (ne $from $to) }}
  {{- fail (printf "rights.home: the accounts are at home in %s, not in %s; keep that group, and name it" $from $to) }}
{{- end }}
{{- end }}
