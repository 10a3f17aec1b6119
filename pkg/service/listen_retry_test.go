package service

import (
	"net"
	"testing"
	"testing/synctest"
	"time"
)

func TestListenWaitsForAPortThatIsAboutToBeFree(t *testing.T) {
	old, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		time.AfterFunc(50*time.Millisecond, func() { old.Close() })
		ln, err := new(Env).Listen("listen", old.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		ln.Close()
	})
}
