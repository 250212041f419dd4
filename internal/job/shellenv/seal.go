// SPDX-License-Identifier: Apache-2.0

package shellenv

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/volley-batch/volley/internal/cluster/secret"
	"github.com/volley-batch/volley/internal/job/loginenv"
	"github.com/volley-batch/volley/internal/job/sbatch"
	"github.com/volley-batch/volley/internal/sys/atomicfile"
	"github.com/volley-batch/volley/internal/sys/proxyenv"
)

const (
	// Secret names the secret of a job that has the result of Seal, and the settings. Tasks do not get it.
	Secret = "VOLLEY_SHELL_ENV"
	// MaxSecretBytes holds all that Linux passes to a program by default.
	MaxSecretBytes = 4 << 20
	// keyFile is in keyDir, and that in the .volley.
	keyDir  = "shell-env"
	keyFile = "key"
)

// Seal returns the variables for AddSealed. It leaves out what describes this process, and what Volley chooses for each task.
func Seal(ctx context.Context, stateDir string, environ []string) (string, error) {
	packed, err := sbatch.PackSubmitterEnv(ctx, loginenv.SelectPassed(proxyenv.Undo(environ)), "")
	if err != nil {
		return "", err
	}
	key, err := readKey(stateDir)
	if errors.Is(err, fs.ErrNotExist) {
		key, err = createKey(stateDir)
	}
	if err != nil {
		return "", err
	}
	sealed, err := secret.WithKey(key).Seal(Secret, packed)
	return base64.StdEncoding.EncodeToString(sealed), err
}

// Open returns the variables, as NAME=VALUE, that Seal has been given in the same .volley.
func Open(stateDir, value string) ([]string, error) {
	key, err := readKey(stateDir)
	if err != nil {
		return nil, err
	}
	sealed, err := base64.StdEncoding.DecodeString(value)
	if err != nil {
		return nil, err
	}
	packed, err := secret.WithKey(key).Open(Secret, sealed)
	if err != nil {
		return nil, err
	}
	return sbatch.UnpackSubmitterEnv(packed)
}

func readKey(stateDir string) ([]byte, error) {
	return os.ReadFile(filepath.Join(stateDir, keyDir, keyFile))
}

// createKey returns the key of the process that was first: a folder is never renamed onto one that has a file.
func createKey(stateDir string) ([]byte, error) {
	draft, err := os.MkdirTemp(stateDir, keyDir+"-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(draft)
	key := make([]byte, secret.KeySize)
	rand.Read(key)
	if err := atomicfile.Write(filepath.Join(draft, keyFile), key, 0o600); err != nil {
		return nil, err
	}
	if err := syscall.Rename(draft, filepath.Join(stateDir, keyDir)); err != nil { // os.Rename replaces no empty folder
		return readKey(stateDir)
	}
	return key, atomicfile.SyncPath(stateDir)
}
