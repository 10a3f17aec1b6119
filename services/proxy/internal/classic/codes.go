package classic

import (
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/requests"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/wire"
)

func errAdminDisabled(instead string) error {
	if instead != "" {
		instead = ", or use `tandemctl " + instead + "`"
	}
	return wire.Refuse(wire.NoPermission, "this proxy serves no admin requests that change something; "+
		"set its classic.allowAdmin%s", instead)
}

// codeOrNoAnswerForGo gives the Go client no answer in place of an error. It ignores the code, and would drop all its
// queues or count a failed message as sent back; after a timeout it does neither.
func codeOrNoAnswerForGo(r *requests.Request, err error) wire.Code {
	if r.FromGoClient() {
		return wire.NoAnswer
	}
	return requests.CodeOf(err)
}

// sendBackErrorCode is codeOrNoAnswerForGo, but lets the Go client give up a message that retention has removed. If its
// listener never succeeded, it would otherwise repeat that message for ever, and commit nothing behind it.
func sendBackErrorCode(r *requests.Request, err error) wire.Code {
	if errdefs.ReasonOf(err) == "OFFSET_OUT_OF_RANGE" {
		return wire.SystemError
	}
	return codeOrNoAnswerForGo(r, err)
}

// offsetQueryErrorCode returns success, as clients ask again after a success without an offset. After an error code the
// Java client 4 would begin at the start or the end of the queue, as if the group were new. A denial keeps its code, as
// that lookup would be denied too.
func offsetQueryErrorCode(r *requests.Request, err error) wire.Code {
	if r.Err != nil || r.WasDenied() {
		return requests.CodeOf(err)
	}
	return wire.Success
}
