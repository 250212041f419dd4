// SPDX-License-Identifier: Apache-2.0

package detached

import (
	"context"
	"errors"
	"io"
	"os"
	"os/exec"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/job/envbuild"
	"github.com/volley-batch/volley/internal/sys/hostcache"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// buildEnvironment reads a JobSpec, and builds its environment in the cache that the compute nodes share. The spec comes
// from the client because it has the secret settings of package indexes. Replies with a Note precede the last one.
func buildEnvironment(ctx context.Context, c *client.Client, conn io.ReadWriter, setup string) error {
	var encoded []byte
	if err := readMessage(conn, &encoded); err != nil {
		return err
	}
	r := envbuild.Request{Spec: &volleyv1.JobSpec{}, Cache: hostcache.New(hostcache.UserDir(os.Getenv), hostcache.Options{})}
	defer r.Cache.Close()
	dir, err := os.MkdirTemp("", "volley-environment-")
	defer os.RemoveAll(dir)
	if err := errors.Join(err, proto.Unmarshal(encoded, r.Spec)); err != nil {
		return err
	}
	for _, secret := range r.Spec.GetSecrets() {
		if secret.GetName() == sharding.PackageSettingsSecret {
			r.Settings = secret.GetValue()
		}
	}
	r.Env = variablesAfter(ctx, setup)
	r.Fetch = func(ctx context.Context, in *volleyv1.Input) (string, error) {
		if in.GetArchive() {
			return "", errors.New("a login node unpacks no copy of an environment")
		}
		file, err := os.CreateTemp(dir, "")
		if err != nil {
			return "", err
		}
		return file.Name(), errors.Join(c.ReadBlob(ctx, in.GetDigest(), file), file.Close())
	}
	r.Progress = func(line string) {
		if line != "" {
			_ = writeMessage(conn, reply{Note: line}) // the build goes on after a cut
		}
	}
	environment, err := envbuild.Provide(ctx, r)
	if err != nil {
		return err
	}
	environment.Release()
	return writeMessage(conn, reply{})
}

// variablesAfter returns the variables that a pool's setup leaves, since it may load a Python. They are nil, which stands for
// those of this process, without a setup and with one that works only on compute nodes.
func variablesAfter(ctx context.Context, setup string) []string {
	if setup == "" {
		return nil
	}
	list, err := exec.CommandContext(ctx, "bash", "-c", `eval "$0" >/dev/null 2>&1 && env -0`, setup).Output()
	if err != nil || len(list) == 0 {
		return nil
	}
	return strings.Split(strings.TrimSuffix(string(list), "\x00"), "\x00")
}
