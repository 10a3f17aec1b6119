package bucket

import (
	"context"
	"crypto/tls"
	"errors"
	"net/http"
	"net/url"
	"regexp"
	"strings"

	"github.com/minio/minio-go/v7"

	"github.com/tandemlog/tandem/pkg/errdefs"
)

var (
	errorCode = regexp.MustCompile(`^[A-Z][a-zA-Z]{2,50}$`)
	// S3 has no code for a locked object, so each provider has made up its own.
	lockCode = regexp.MustCompile(`Immutable|ObjectLock|Retention|Hold|WORM|Protected`)
)

// forbidden reports whether a bucket has accepted the credentials, and refuses to change an object.
func forbidden(err error) bool {
	e := errdefs.As(err)
	return e != nil &&
		(errors.Is(e, ErrLocked) || e.Meta["code"] == "AccessDenied" || e.Meta["code"] == "MethodNotAllowed")
}

// explain names the cause of a failure. Of a server's answer it takes only the code, as the text may quote the request.
func (s *s3) explain(ctx context.Context, key string, err error) error {
	answer, answered := errors.AsType[minio.ErrorResponse](err)
	switch {
	case err == nil:
		return nil
	case errdefs.As(err) != nil:
		return errdefs.As(err)
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case !answered:
		if e, ok := errors.AsType[*url.Error](err); ok {
			err = e.Err
		}
		return unreached(err).With("server", s.core.EndpointURL())
	case answer.StatusCode == http.StatusNotFound && answer.XMLName.Local == "":
		// The library takes any such page for a missing object, also one of a proxy whose server is away.
		return ErrUnavailable.WithMsg("the server does not answer as S3 does").With("server", s.core.EndpointURL())
	case answer.Code == "NoSuchKey":
		return ErrNoObject.With("key", key)
	case answer.Code == "InvalidObjectState", answer.Code == "NotRestored", answer.Code == "BlobArchived":
		return ErrCold.With("key", key)
	}
	e := causeOf(answer).With("bucket", s.bucket).With("status", answer.StatusCode)
	if errorCode.MatchString(answer.Code) {
		e = e.With("code", answer.Code)
	}
	return e
}

func unreached(err error) *errdefs.Error {
	e := ErrUnavailable.Wrap(err)
	if errors.Is(err, http.ErrSchemeMismatch) {
		return e.WithRemedy("write endpoint=http://HOST:PORT for a server without TLS")
	} else if _, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		return e.WithRemedy("check the endpoint's name, and name the file with its CA in SSL_CERT_FILE")
	}
	return e
}

func causeOf(answer minio.ErrorResponse) *errdefs.Error {
	code, status := answer.Code, answer.StatusCode
	switch {
	case code == "NoSuchBucket":
		return ErrNoBucket
	case status == http.StatusInsufficientStorage, strings.Contains(code, "Quota"), strings.Contains(code, "StorageFull"):
		return ErrFull
	case status == http.StatusTooManyRequests, strings.HasPrefix(code, "SlowDown"), strings.Contains(code, "Throttl"),
		code == "RequestLimitExceeded":
		return ErrThrottled
	case status == http.StatusLocked, lockCode.MatchString(code), strings.Contains(answer.Message, "WORM protected"):
		return ErrLocked
	case strings.HasPrefix(code, "KMS"), strings.Contains(code, "Encryption"), strings.Contains(answer.Message, "KMS"):
		return ErrUnavailable.WithMsg("the server cannot encrypt or decrypt the object").
			WithRemedy("check the options sse and kmsKey, and that the key is enabled and may be used")
	case code == "RequestTimeTooSkewed":
		return ErrDenied.WithMsg("the bucket refuses this machine's time").WithRemedy("set the clock")
	case status == http.StatusMovedPermanently, code == "AuthorizationHeaderMalformed", code == "InvalidRegion":
		return ErrNoBucket.WithMsg("the bucket is in another region").WithRemedy("correct the option region")
	case status == http.StatusForbidden, status == http.StatusUnauthorized, strings.HasSuffix(code, "Token"):
		return ErrDenied
	}
	return ErrUnavailable
}
