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

{{/* The rights.mode of all programs. ACLs also need rights.keySecret, whose key encrypts the accounts. */}}
{{- define "tandem.rightsMode" -}}
{{- $rights := .Values.rights -}}
{{ if or $rights.keySecret (eq $rights.mode "off") }}{{ $rights.mode | default "enforce" }}{{ else }}protected{{ end }}
{{- end }}

{{/* Empty while there are no accounts. */}}
{{- define "tandem.hasACLs" -}}
{{ if has (include "tandem.rightsMode" .) (list "audit" "enforce") }}true{{ end }}
{{- end }}

{{/* The name of the Secret with the cluster key. */}}
{{- define "tandem.keySecret" -}}
{{ .Values.rights.keySecret | default (print .Release.Name "-cluster-key") }}
{{- end }}

{{/* The name of the broker group that takes changes of accounts; empty without ACLs or without groups. */}}
{{- define "tandem.rightsHome" -}}
{{ if and (include "tandem.hasACLs" .) .Values.groups }}{{ .Values.rights.home | default (first .Values.groups).name }}{{ end }}
{{- end }}

{{/* Takes the root, a program and its group. Returns the program's section rights. */}}
{{- define "tandem.rights" -}}
{{- $rights := .root.Values.rights -}}
mode: {{ include "tandem.rightsMode" .root | quote }}
keyFile: /rights/cluster.key
{{- with $rights.openTo }}
openTo: {{ toJson . }}
{{- end }}
{{- if include "tandem.hasACLs" .root }}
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
tandem/rights: {{ include "tandem.rightsMode" . | quote }}
tandem/rights-home: {{ include "tandem.rightsHome" . | quote }}
{{- end }}

{{/* Takes the root, and such annotations as `was`. Fails where old and new pods could not talk to each other. */}}
{{- define "tandem.checkSecuritySteps" -}}
{{- $next := include "tandem.securityState" .root | fromYaml }}
{{- range $key, $steps := dict "tls" (list "off" "accept" "dial" "require") "rights" (list "protected" "audit" "enforce") }}
  {{- $from := get $.was (print "tandem/" $key) }}
  {{- $to := get $next (print "tandem/" $key) }}
  {{- $places := dict "off" 0 }}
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

{{/*
Takes the root and a running pod of the release. Fails if new pods would refuse its key, or it theirs. The pods are asked,
and not their StatefulSets, because the last rollout may be unfinished.
*/}}
{{- define "tandem.checkKey" -}}
{{- $from := "" }}
{{- range .pod.spec.volumes }}
  {{- if eq .name "rights" }}
    {{- $from = dig "secret" "secretName" "" . }}
  {{- end }}
{{- end }}
{{- $to := include "tandem.keySecret" .root }}
{{- $namespace := .root.Release.Namespace }}
{{- if not $from }}
  {{- if ne (include "tandem.rightsMode" .root) "off" }}
    {{- fail (printf `rights.mode: the pod %s has no cluster key, so new pods would refuse it. Upgrade in two steps:
  1. Add --set rights.mode=off --wait to this command. That gives each pod the key.
  2. Run it with --set rights.mode=protected. That closes the cluster.
First read what else changes: deploy/docs/guides/kubernetes.md#close-an-open-release` .pod.metadata.name) }}
  {{- end }}
{{- else if ne $from $to }}
  {{- $keys := list }}
  {{- range list $from $to }}
    {{- $keys = lookup "v1" "Secret" $namespace . | dig "data" "cluster.key" "" | b64dec | trim | append $keys }}
  {{- end }}
  {{- if ne (first $keys) (last $keys) }}
    {{- fail (printf "rights.keySecret: the pods have the key of the Secret %s, and %s lacks it; set rights.keySecret=%s, or copy the key"
      $from $to $from) }}
  {{- end }}
{{- end }}
{{- end }}
