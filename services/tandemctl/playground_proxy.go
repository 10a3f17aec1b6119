package main

import (
	"context"
	_ "embed"
	"io"
	"net/http"
	"os/exec"
	"path/filepath"
	"strings"
)

//go:embed playground_clients.txt
var clientPrograms string

// proxyConfig is the part of a proxy's configuration that the playground sets.
type proxyConfig struct {
	Listen                string           `yaml:"listen"`
	Storages              []string         `yaml:"storages"`
	ConfigSyncs           []string         `yaml:"configsyncs"`
	AutoCreateTopicEnable bool             `yaml:"autoCreateTopicEnable"`
	Telemetry             telemetrySection `yaml:"telemetry"`
}

func (p *playground) proxyOf(n *playNode) proxyConfig {
	return proxyConfig{
		Listen: n.listen, Storages: strings.Split(p.addresses(), ","), ConfigSyncs: strings.Split(p.configAddresses(), ","),
		AutoCreateTopicEnable: true, Telemetry: telemetrySection{DebugListen: n.debugListen},
	}
}

// addProxy adds the proxy, if there is one. PATH is not searched: other programs have this name too.
func (p *playground) addProxy() error {
	if p.f.noProxy || p.f.noConfig {
		return nil
	}
	bin, err := exec.LookPath(filepath.Join(filepath.Dir(p.bin), "proxy"))
	if p.f.proxyBin != "" {
		if bin, err = serviceBinary("proxy", p.f.proxyBin); err != nil {
			return err
		}
	} else if err != nil {
		sayf(p.a.errOut, "no endpoint for RocketMQ's clients: there is no `proxy` beside %s, and no --proxy-bin\n", p.bin)
		return nil //nolint:nilerr // the rest works without it
	}
	n, err := p.newNode("proxy", "master", "proxy", bin, 0)
	if err == nil {
		p.proxies = append(p.proxies, n)
	}
	return err
}

// proxyProgress says that the proxy is not ready, or nothing.
func (p *playground) proxyProgress(ctx context.Context) string {
	const waiting = "the proxy is not ready yet"
	for _, n := range p.proxies {
		req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+n.debugListen+"/readyz", nil)
		if err != nil {
			return err.Error()
		}
		req.Close = true
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			return waiting
		}
		if _ = resp.Body.Close(); resp.StatusCode != http.StatusOK {
			return waiting
		}
	}
	return ""
}

// introduceProxy prints the endpoint, and programs that use it.
func (p *playground) introduceProxy(w io.Writer) {
	for _, n := range p.proxies {
		say(w)
		table(w, []string{"PROXY", "DEBUG", "PID"}, [][]string{{n.listen, n.debugListen, itoa(n.PID())}})
		sayf(w, "%s", strings.ReplaceAll(clientPrograms, "ENDPOINT", n.listen))
	}
}
