// SPDX-License-Identifier: Apache-2.0

package image

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/name"
)

// helperTimeout bounds a credential helper, which may wait for a keyring to be unlocked.
const helperTimeout = time.Minute

// Login returns this user's login for a repository, as the value of the secret
// imagespec.LoginSecret. It fails if there is none.
func Login(repository string) (string, error) {
	repo, err := name.NewRepository(repository)
	if err != nil {
		return "", err
	}
	login, err := findLogin(context.Background(), repo)
	if err != nil {
		return "", fmt.Errorf("the login for %s cannot be read: %w", repo.RegistryStr(), err)
	}
	if login == nil {
		return "", fmt.Errorf("you have no login for %s: %s", repo.RegistryStr(), loginAdvice(repo))
	}
	text, err := json.Marshal(login)
	return string(text), err
}

func decodeLogin(login string) (*authn.AuthConfig, error) {
	config := &authn.AuthConfig{}
	if json.Unmarshal([]byte(login), config) != nil {
		// The decoder's error may quote the secret.
		return nil, errors.New("the submitter's login for the registry is malformed")
	}
	return config, nil
}

func loginAdvice(repo name.Repository) string {
	return fmt.Sprintf("run `docker login %s` or `podman login %[1]s`", loginHost(repo))
}

// loginHost is the registry as users and podman write it.
func loginHost(repo name.Repository) string {
	if repo.RegistryStr() == name.DefaultRegistry {
		return "docker.io"
	}
	return repo.RegistryStr()
}

// findLogin returns Docker's login, else podman's, else nil.
func findLogin(ctx context.Context, repo name.Repository) (*authn.AuthConfig, error) {
	login, dockerErr := dockerLogin(ctx, repo)
	if login != nil {
		return login, nil
	}
	login, err := podmanLogin(repo)
	if login != nil {
		return login, nil
	}
	if dockerErr != nil {
		return nil, dockerErr
	}
	return nil, err
}

func dockerLogin(ctx context.Context, repo name.Repository) (*authn.AuthConfig, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, helperTimeout, errors.New("the credential helper does not answer"))
	defer cancel()
	var login *authn.AuthConfig
	done := make(chan error, 1)
	// The keychain of go-containerregistry 0.22.1 ignores its context.
	go func() {
		auth, err := authn.DefaultKeychain.Resolve(repo)
		if err == nil && auth != authn.Anonymous {
			login, err = auth.Authorization()
		}
		done <- err
	}()
	select {
	case err := <-done:
		return login, err
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

// podmanLogin reads the files of containers-auth.json(5), podman 4.3, where the
// longest prefix of a repository counts. The keychain of go-containerregistry
// 0.22.1 reads one of them, and only if Docker has no configuration.
func podmanLogin(repo name.Repository) (*authn.AuthConfig, error) {
	files := []string{os.Getenv("REGISTRY_AUTH_FILE")}
	if dir := os.Getenv("XDG_RUNTIME_DIR"); dir != "" {
		files = append(files, filepath.Join(dir, "containers/auth.json"))
	} else {
		files = append(files, "/run/containers/"+strconv.Itoa(os.Getuid())+"/auth.json")
	}
	if dir := os.Getenv("XDG_CONFIG_HOME"); dir != "" {
		files = append(files, filepath.Join(dir, "containers/auth.json"))
	} else if home, err := os.UserHomeDir(); err == nil {
		files = append(files, filepath.Join(home, ".config/containers/auth.json"))
	}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission) {
			continue
		}
		if err != nil {
			return nil, err
		}
		var content struct{ Auths map[string]*authn.AuthConfig }
		if json.Unmarshal(text, &content) != nil {
			return nil, fmt.Errorf("%s is malformed", file)
		}
		for key := loginHost(repo) + "/" + repo.RepositoryStr(); ; key = path.Dir(key) {
			if login := content.Auths[key]; login != nil && *login != (authn.AuthConfig{}) {
				return login, nil
			}
			if !strings.Contains(key, "/") {
				break
			}
		}
	}
	return nil, nil
}
