package cgroup

import "testing"

func TestOwnGroup(t *testing.T) {
	const list = "4:memory:/a/b:c\n3:cpuset:/set\n2:cpu,cpuacct:/\n0::/unified\n"
	for controller, want := range map[string]string{"memory": "/a/b:c", "cpu": "/", "blkio": ""} {
		if got, found := ownGroup(list, controller); got != want || found != (want != "") {
			t.Errorf("%s: got %q, %v", controller, got, found)
		}
	}
}
