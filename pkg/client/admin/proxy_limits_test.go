package admin

import (
	"testing"

	clusterv1 "github.com/tandemlog/tandem/gen/tandem/cluster/v1"
)

func TestAProxyAtALimitIsAProblem(t *testing.T) {
	limit := &clusterv1.Limit{Problem: "consumers pause", Remedy: "add proxies"}
	s := &Status{Proxies: []ProxyStatus{
		proxyStatus(&clusterv1.Proxy{Listen: "10.0.0.1:8081"}),
		proxyStatus(&clusterv1.Proxy{Listen: "10.0.0.2:8081", Limits: []*clusterv1.Limit{limit}}),
	}}
	s.examineProxies()
	if len(s.Problems) != 1 || s.Problems[0].Notice || s.Problems[0].Address != "10.0.0.2:8081" ||
		s.Problems[0].Reason != limit.GetProblem() || s.Problems[0].Remedy != limit.GetRemedy() {
		t.Errorf("the problems are %+v", s.Problems)
	}
}

func TestStatusDoesNotSayThatSendsWorkWhileTheyAreRefused(t *testing.T) {
	for refuses, want := range map[bool]string{false: "Sends work, but ", true: "Some sends are refused for overload. "} {
		limits := []*clusterv1.Limit{{Problem: "the proxy is full", RefusesSends: refuses}}
		s := &Status{Proxies: []ProxyStatus{proxyStatus(&clusterv1.Proxy{Listen: "10.0.0.1:8081", Limits: limits})}}
		s.examineProxies()
		if s.sumUp(); s.Problems[0].Summary != want+"10.0.0.1:8081 reports: the proxy is full." {
			t.Errorf("the status says %q", s.Problems[0].Summary)
		}
	}
}
