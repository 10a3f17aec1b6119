package archive

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
	"github.com/tandemlog/tandem/pkg/spawn"
)

const accessKey, secret, wrongSecret = "archiver", "the-right-secret-of-this-run", "a-wrong-secret-of-this-run"

// server is a MinIO or a SeaweedFS on loopback.
type server struct {
	// addr is where Tandem reaches it, which may be through a [saboteur]. The client calls it directly.
	addr   string
	client *minio.Client
	// credentials and wrongCredentials are files.
	credentials, wrongCredentials string
}

func (r *run) startServer(ctx context.Context, program string) *server {
	dir := filepath.Join(r.Root, "s3")
	must.Do(os.MkdirAll(filepath.Join(dir, "data"), 0o755))
	file := func(name, secret string) string {
		text := fmt.Sprintf("[default]\naws_access_key_id = %s\naws_secret_access_key = %s\n", accessKey, secret)
		must.Do(os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
		return filepath.Join(dir, name)
	}
	s := &server{
		addr:        spawn.Loopback(must.Get(r.ports.Take(1))),
		credentials: file("credentials", secret), wrongCredentials: file("wrong-credentials", wrongSecret),
	}
	command := minioCommand
	if filepath.Base(program) == "weed" {
		command = r.seaweedCommand
	}
	process := r.start("s3", command(ctx, program, dir, s.addr))
	s.client = must.Get(minio.New(s.addr, &minio.Options{Creds: credentials.NewStaticV4(accessKey, secret, "")}))
	ctx, cancel := context.WithTimeout(ctx, cluster.Patience)
	defer cancel()
	must.Do(process.Await(ctx, "storing an object", func() (bool, error) {
		_ = s.client.MakeBucket(ctx, "probe", minio.MakeBucketOptions{}) // an earlier try may have made it
		_, err := s.client.PutObject(ctx, "probe", "probe", strings.NewReader("x"), 1, minio.PutObjectOptions{})
		return err == nil, nil
	}))
	return s
}

func minioCommand(ctx context.Context, program, dir, addr string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, program, "server", "--quiet", "--address", addr, filepath.Join(dir, "data"))
	cmd.Env = []string{
		"HOME=" + dir, "MINIO_ROOT_USER=" + accessKey, "MINIO_ROOT_PASSWORD=" + secret,
		"MINIO_UPDATE=off", "MINIO_BROWSER=off", "MINIO_CALLHOME_ENABLE=off",
	}
	return cmd
}

func (s *server) create(ctx context.Context, bucket string) {
	must.Do(s.client.MakeBucket(ctx, bucket, minio.MakeBucketOptions{}))
}

// remove deletes a bucket with its objects.
func (s *server) remove(ctx context.Context, bucket string) {
	must.Do(s.client.RemoveBucketWithOptions(ctx, bucket, minio.RemoveBucketOptions{ForceDelete: true}))
}

func (s *server) url(bucket string) string {
	return "s3://" + bucket + "/tandem?endpoint=http://" + s.addr
}

// settings are a storage's.
func (s *server) settings(bucket, credentials string) []string {
	return []string{"archive.url=" + s.url(bucket), "archive.credentialsFile=" + credentials}
}

// flags are tandemctl's, after the words of a command.
func (s *server) flags(bucket, credentials string, command ...string) []string {
	return append(command, "--archive", s.url(bucket), "--credentials-file", credentials)
}

// objects returns the checksum and the time of each object by its key.
func (s *server) objects(ctx context.Context, bucket string) map[string]string {
	all := map[string]string{}
	for o := range s.client.ListObjectsIter(ctx, bucket, minio.ListObjectsOptions{Recursive: true}) {
		must.Do(o.Err)
		all[o.Key] = fmt.Sprint(o.ETag, o.LastModified)
	}
	return all
}
