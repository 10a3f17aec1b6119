package replication

import (
	"strconv"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/services/storage/internal/replication/link"
	"github.com/tandemlog/tandem/services/storage/internal/replication/wire"
)

// wrongPort gives an error the remedy of an address that is no raw port, where it looks like that: mute says that not a
// byte came before the link ended.
func wrongPort(err error, legacy, mute bool) error {
	e := errdefs.As(err)
	if e == nil {
		return err
	}
	what := ""
	switch e.Reason {
	case link.ErrPeerClosed.Reason:
		if legacy && mute { // so does the remoting port of a broker
			what = "it closed without a word"
		}
	case ErrFrameSize.Reason, ErrFrameOffset.Reason:
		what = speaks(e.Meta["offset"])
	}
	switch {
	case what == "":
		return err
	case legacy:
		return e.WithRemedy("%s: is master.address the raw (HA) port of the broker, its haListenPort, 10912 by default? A Tandem master is followed by "+
			"its gRPC address, without master.legacy", what)
	}
	return e.WithRemedy("%s: is haAdvertise of the upstream its raw (HA) port, 10912 by default?", what)
}

// speaks says what else begins with the bytes that were taken for the offset of a frame; "" where nothing known does.
func speaks(offset string) string {
	n, err := strconv.ParseInt(offset, 10, 64)
	if err != nil {
		return ""
	}
	var b [wire.ReportSize]byte
	wire.PutReport(b[:], n)
	switch {
	case b[3] == 4 && b[4]|b[5]|b[6]|b[7] == 0: // length, type and stream of the SETTINGS that an HTTP/2 server begins with
		return "a gRPC server answers there"
	case wire.Classify(b[:]) == wire.Text:
		return "a server of text, such as HTTP, answers there"
	case b[0] >= 0x14 && b[0] <= 0x17 && b[1] == 3:
		return "a TLS server answers there"
	}
	return ""
}
