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
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/encrypt"

	"github.com/tandemlog/tandem/pkg/errdefs"
)

// s3 is a bucket on a server.
type s3 struct {
	core           *minio.Core
	bucket, prefix string
	timeout        time.Duration
	transport      *http.Transport
	encryption     encrypt.ServerSide // nil leaves it to the bucket
	// unsorted is set once the server has listed keys out of order.
	unsorted atomic.Bool
}

func openS3(a address, c Config) (Bucket, error) {
	endpoint := cmp.Or(a.options.Get("endpoint"), c.Getenv("AWS_ENDPOINT_URL_S3"), c.Getenv("AWS_ENDPOINT_URL"))
	// The library would also turn a named endpoint of AWS into its dual-stack form, which an allow list may lack.
	dualStack := strings.Contains(endpoint, ".dualstack.") ||
		endpoint == "" && !strings.EqualFold(c.Getenv("AWS_USE_DUALSTACK_ENDPOINT"), "false")
	endpoint = cmp.Or(endpoint, "s3.amazonaws.com")
	if !serverURL.MatchString(endpoint) {
		return nil, ErrBadURL.WithMsg("AWS_ENDPOINT_URL names no server").WithRemedy("set it to https://HOST[:PORT]")
	}
	host, plain := strings.CutPrefix(strings.TrimSuffix(endpoint, "/"), "http://")
	s := &s3{bucket: a.bucket, prefix: a.prefix, timeout: c.Timeout, transport: &http.Transport{
		Proxy: http.ProxyFromEnvironment, DialContext: c.Network.Dial, DisableCompression: true,
		MaxIdleConnsPerHost: 16, IdleConnTimeout: 15 * time.Second, TLSHandshakeTimeout: c.Timeout,
	}}
	if !plain {
		trusted, err := roots(c)
		if err != nil {
			return nil, err
		}
		s.transport.TLSClientConfig = &tls.Config{RootCAs: trusted}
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
	s.core.SetS3EnableDualstack(dualStack)
	switch a.options.Get("sse") {
	case "AES256":
		s.encryption = encrypt.NewSSE()
	case "aws:kms":
		s.encryption, _ = encrypt.NewSSEKMS(a.options.Get("kmsKey"), nil) // Only an encryption context can be invalid.
	}
	return withRepeats(s, c.Timeout), nil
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
	trusted, err := roots(c)
	if err != nil {
		return nil, err
	}
	transport := &http.Transport{
		Proxy:       proxyOfRole(c.Getenv, http.ProxyFromEnvironment),
		DialContext: c.Network.Dial, DisableKeepAlives: true, TLSClientConfig: &tls.Config{RootCAs: trusted},
	}
	client := &http.Client{Transport: transport, Timeout: c.Timeout}
	return &role{IAM: &credentials.IAM{Endpoint: server, Client: client}}, nil
}

// proxyFunc chooses the proxy of a request, or nil for none.
type proxyFunc = func(*http.Request) (*url.URL, error)

// proxyOfRole sends only the encrypted calls to STS through the usual proxy. In a call to a metadata server, the proxy
// would see the credentials, and would answer with its own machine's role.
func proxyOfRole(getenv func(string) string, usual proxyFunc) proxyFunc {
	return func(r *http.Request) (*url.URL, error) {
		if r.URL.Scheme != "https" || getenv("AWS_WEB_IDENTITY_TOKEN_FILE") == "" {
			return nil, nil
		}
		return usual(r)
	}
}

// refreshPause is the time after which a role asks again for credentials while its old ones are valid.
const refreshPause = 30 * time.Second

// role has the credentials of the pod or the machine. The library calls it under a lock.
type role struct {
	*credentials.IAM
	last credentials.Value
}

// RetrieveWithCredContext keeps the last credentials while they are valid, as the library asks long before their end.
func (r *role) RetrieveWithCredContext(cc *credentials.CredContext) (credentials.Value, error) {
	v, err := r.IAM.RetrieveWithCredContext(cc)
	if err == nil {
		r.last = v
		return v, nil
	}
	if left := time.Until(r.last.Expiration); left > 0 {
		r.SetExpiration(time.Now().Add(min(left, refreshPause)), 0)
		return r.last, nil
	}
	failed := ErrNoCredentials.WithMsg("the role of this pod or machine gives no credentials").
		WithRemedy("attach a role, or use a credentials file in place of the option role")
	if e, ok := errors.AsType[*url.Error](err); ok { // Other errors may quote the answer.
		failed = failed.Wrap(e.Err)
	}
	return v, failed
}

// Put accepts a refusal if the bucket has these bytes already. A bucket that locks its objects refuses the repeat of a
// put whose answer was lost.
func (s *s3) Put(ctx context.Context, key string, data []byte) error {
	err := s.put(ctx, key, data)
	if forbidden(err) {
		if stored, unread := s.Get(ctx, key, 0, All); unread == nil && bytes.Equal(stored, data) {
			return nil
		}
	}
	if e := errdefs.As(err); errors.Is(err, ErrDenied) && e.Meta["code"] == "AccessDenied" {
		return e.WithRemedy("%s; if the bucket's policy demands encryption, set the options sse and kmsKey", e.Remedy)
	}
	return err
}

// loan lets a request read its caller's data. The transport may go on reading after a failure, while the caller reuses
// the memory as soon as a repeat has succeeded.
type loan struct {
	mu   sync.Mutex
	data []byte
}

func (l *loan) ReadAt(b []byte, offset int64) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return bytes.NewReader(l.data).ReadAt(b, offset)
}

func (l *loan) end() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.data = nil
}

func (s *s3) put(ctx context.Context, key string, data []byte) error {
	body, size := &loan{data: data}, int64(len(data))
	defer body.end()
	ctx, l := newLimit(ctx, s.timeout)
	defer l.end()
	l.renew(size)
	// A signed payload would be sent in chunks, which some servers refuse. The signed MD5 protects it instead.
	sum := md5.Sum(data)
	_, err := s.core.PutObject(ctx, s.bucket, s.prefix+key, io.NewSectionReader(body, 0, size), size,
		base64.StdEncoding.EncodeToString(sum[:]), "",
		minio.PutObjectOptions{DisableContentSha256: true, ServerSideEncryption: s.encryption})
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

func (s *s3) Delete(ctx context.Context, key string) error {
	ctx, l := newLimit(ctx, s.timeout)
	defer l.end()
	err := s.explain(ctx, key, s.core.RemoveObject(ctx, s.bucket, s.prefix+key, minio.RemoveObjectOptions{}))
	if errors.Is(err, ErrNoObject) {
		return nil
	} else if forbidden(err) {
		return ErrLocked.With("key", key).With("code", errdefs.As(err).Meta["code"])
	}
	return err
}

func (s *s3) Close() { s.transport.CloseIdleConnections() }
