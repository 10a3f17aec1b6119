package bucket

import (
	"bytes"
	"cmp"
	"context"
	"crypto/md5"
	"crypto/tls"
	"encoding/base64"
	"errors"
	"io"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/tandemlog/tandem/pkg/errdefs"
)

// s3 is a bucket on a server.
type s3 struct {
	core           *minio.Core
	bucket, prefix string
	timeout        time.Duration
	transport      *http.Transport
}

func openS3(a address, c Config) (Bucket, error) {
	endpoint := cmp.Or(a.options.Get("endpoint"), c.Getenv("AWS_ENDPOINT_URL_S3"), c.Getenv("AWS_ENDPOINT_URL"),
		"s3.amazonaws.com")
	if !serverURL.MatchString(endpoint) {
		return nil, ErrBadURL.WithMsg("AWS_ENDPOINT_URL names no server").WithRemedy("set it to https://HOST[:PORT]")
	}
	host, plain := strings.CutPrefix(strings.TrimSuffix(endpoint, "/"), "http://")
	s := &s3{bucket: a.bucket, prefix: a.prefix, timeout: c.Timeout, transport: &http.Transport{
		Proxy: http.ProxyFromEnvironment, DialContext: c.Network.Dial, DisableCompression: true,
		MaxIdleConnsPerHost: 16, IdleConnTimeout: 15 * time.Second, TLSHandshakeTimeout: c.Timeout,
	}}
	if !plain {
		s.transport.TLSClientConfig = &tls.Config{RootCAs: roots()}
	}
	provider, err := providerOf(a, c)
	if err != nil {
		return nil, err
	}
	lookups := map[string]minio.BucketLookupType{"true": minio.BucketLookupPath, "false": minio.BucketLookupDNS}
	s.core, err = minio.NewCore(strings.TrimPrefix(host, "https://"), &minio.Options{
		Creds: credentials.New(provider), Secure: !plain, Transport: s.transport, MaxRetries: 1,
		Region:       cmp.Or(a.options.Get("region"), c.Getenv("AWS_REGION"), c.Getenv("AWS_DEFAULT_REGION")),
		BucketLookup: lookups[a.options.Get("pathStyle")],
	})
	if err != nil {
		return nil, ErrBadURL.Wrap(err)
	}
	return s, nil
}

func providerOf(a address, c Config) (credentials.Provider, error) {
	server := a.options.Get("role")
	switch {
	case server == "" || server == "false":
		k := &keys{file: c.CredentialsFile, getenv: c.Getenv}
		_, err := k.Retrieve()
		return k, err
	case c.CredentialsFile != "":
		return nil, ErrBadURL.WithMsg("the archive has both a role and a credentials file").WithRemedy("remove one")
	case server == "true":
		server = ""
	}
	// A proxy would see the credentials, and would answer with its own machine's role.
	transport := &http.Transport{
		DialContext: c.Network.Dial, DisableKeepAlives: true, TLSClientConfig: &tls.Config{RootCAs: roots()},
	}
	return role{&credentials.IAM{Endpoint: server, Client: &http.Client{Transport: transport, Timeout: c.Timeout}}}, nil
}

// role has the credentials of the pod or the machine.
type role struct{ *credentials.IAM }

func (r role) RetrieveWithCredContext(cc *credentials.CredContext) (credentials.Value, error) {
	v, err := r.IAM.RetrieveWithCredContext(cc)
	if err == nil {
		return v, nil
	}
	failed := ErrNoCredentials.WithMsg("the role of this pod or machine gives no credentials").
		WithRemedy("attach a role, or use a credentials file in place of the option role")
	if e, ok := errors.AsType[*url.Error](err); ok { // Other errors may quote the answer.
		failed = failed.Wrap(e.Err)
	}
	return v, failed
}

func (s *s3) Put(ctx context.Context, key string, data []byte) error {
	ctx, l := newLimit(ctx, s.timeout)
	defer l.end()
	l.renew(int64(len(data)))
	// A signed payload would be sent in chunks, which some servers refuse. The signed MD5 protects it instead.
	sum := md5.Sum(data)
	_, err := s.core.PutObject(ctx, s.bucket, s.prefix+key, bytes.NewReader(data), int64(len(data)),
		base64.StdEncoding.EncodeToString(sum[:]), "", minio.PutObjectOptions{DisableContentSha256: true})
	return s.explain(ctx, key, err)
}

func (s *s3) Get(ctx context.Context, key string, offset, length int64) ([]byte, error) {
	ctx, l := newLimit(ctx, s.timeout)
	defer l.end()
	var options minio.GetObjectOptions
	if length != All {
		if err := options.SetRange(offset, offset+max(length, 1)-1); err != nil {
			return nil, err
		}
	}
	body, info, _, err := s.core.GetObject(ctx, s.bucket, s.prefix+key, options)
	if minio.ToErrorResponse(err).StatusCode == http.StatusRequestedRangeNotSatisfiable {
		return nil, nil
	} else if err != nil {
		return nil, s.explain(ctx, key, err)
	}
	defer body.Close() //nolint:errcheck // It is only read.
	if info.Size > maxObject {
		return nil, errTooLarge.With("key", key)
	}
	l.renew(max(info.Size, 0))
	most := int64(maxObject)
	if length != All {
		most = length
	}
	data := bytes.NewBuffer(make([]byte, 0, min(max(info.Size, 0), most)+bytes.MinRead))
	if _, err = data.ReadFrom(io.LimitReader(body, most)); err != nil {
		return nil, s.explain(ctx, key, err)
	}
	return data.Bytes(), nil
}

func (s *s3) List(ctx context.Context, prefix, after string, each func(string, int64) bool) error {
	ctx, l := newLimit(ctx, s.timeout)
	defer l.end()
	options := minio.ListObjectsOptions{Prefix: s.prefix + prefix, Recursive: true, FetchOwner: new(bool)}
	if after != "" {
		options.StartAfter = s.prefix + after
	}
	for o := range s.core.ListObjectsIter(ctx, s.bucket, options) {
		if o.Err != nil {
			return s.explain(ctx, "", o.Err)
		}
		l.timer.Stop()
		key := strings.TrimPrefix(o.Key, s.prefix)
		if key == "" || strings.HasSuffix(key, "/") { // Consoles make such objects for folders.
			l.renew(0)
			continue
		}
		if key <= after {
			return ErrUnavailable.WithMsg("the bucket does not list its keys in order").
				WithRemedy("use a general-purpose bucket")
		}
		if after = key; !each(key, o.Size) {
			return nil
		}
		l.renew(0)
	}
	return context.Cause(ctx) // The library ends a listing without an error when its context ends.
}

func (s *s3) Delete(ctx context.Context, key string) error {
	ctx, l := newLimit(ctx, s.timeout)
	defer l.end()
	err := s.explain(ctx, key, s.core.RemoveObject(ctx, s.bucket, s.prefix+key, minio.RemoveObjectOptions{}))
	if errors.Is(err, ErrNoObject) {
		return nil
	}
	return err
}

func (s *s3) Close() { s.transport.CloseIdleConnections() }

var errorCode = regexp.MustCompile(`^[A-Z][a-zA-Z]{2,50}$`)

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
	case code == "RequestTimeTooSkewed":
		return ErrDenied.WithMsg("the bucket refuses this machine's time").WithRemedy("set the clock")
	case status == http.StatusMovedPermanently, code == "AuthorizationHeaderMalformed", code == "InvalidRegion":
		return ErrNoBucket.WithMsg("the bucket is in another region").WithRemedy("correct the option region")
	case status == http.StatusForbidden, status == http.StatusUnauthorized, strings.HasSuffix(code, "Token"):
		return ErrDenied
	}
	return ErrUnavailable
}
