package light

import (
	"cmp"
	"context"
	"crypto/hmac"
	"crypto/sha1"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc/metadata"

	"github.com/tandemlog/tandem/pkg/rocketmq/remoting/frame"
)

// ErrBusy is the refusal of a request because of a quota or an overload.
var ErrBusy = errors.New("too many requests")

// ErrDenied is the refusal of a classic request whose account lacks the right, or is not known.
var ErrDenied = errors.New("no permission")

// Account signs requests. The zero value leaves them unsigned.
type Account struct{ Name, Secret string }

// signFields returns the fields of a classic request with the signature, which covers their values and the body.
func (a Account) signFields(fields []frame.Field, body []byte) []frame.Field {
	if a.Name == "" {
		return fields
	}
	fields = slices.Concat(fields, list("AccessKey", a.Name))
	slices.SortFunc(fields, func(x, y frame.Field) int { return cmp.Compare(x.Name, y.Name) })
	var text []byte
	for _, f := range fields {
		text = append(text, f.Value...)
	}
	return append(fields, list("Signature", base64.StdEncoding.EncodeToString(a.sign(append(text, body...))))...)
}

// signCall adds the headers of a gRPC call, whose signature covers only the date.
func (a Account) signCall(ctx context.Context) context.Context {
	if a.Name == "" {
		return ctx
	}
	date := time.Now().UTC().Format("20060102T150405Z")
	return metadata.AppendToOutgoingContext(ctx, "x-mq-date-time", date, "authorization", fmt.Sprintf(
		"MQv2-HMAC-SHA1 Credential=%s, SignedHeaders=x-mq-date-time, Signature=%X", a.Name, a.sign([]byte(date))))
}

func (a Account) sign(text []byte) []byte {
	mac := hmac.New(sha1.New, []byte(a.Secret))
	mac.Write(text)
	return mac.Sum(nil)
}
