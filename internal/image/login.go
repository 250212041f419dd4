// SPDX-License-Identifier: Apache-2.0

package image

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/http"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/docker/docker-credential-helpers/client"
	"github.com/docker/docker-credential-helpers/credentials"
	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/name"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// helperTimeout bounds a credential helper, which may wait for a keyring to be unlocked.
const helperTimeout = time.Minute

// Login returns this user's login for an image of a registry, as the value of the secret
// imagespec.LoginSecret: of several, the first that the registry accepts. It fails if there is none.
func Login(ctx context.Context, img *volleyv1.Image) (string, error) {
	repo, err := name.NewRepository(img.GetRepository())
	if err != nil {
		return "", err
	}
	logins, err := findLogins(ctx, repo)
	if len(logins) == 0 && err != nil {
		return "", fmt.Errorf("the login for %s cannot be read: %w", repo.RegistryStr(), err)
	}
	if len(logins) == 0 {
		return "", fmt.Errorf("you have no login for %s: %s", repo.RegistryStr(), loginAdvice(repo))
	}
	if len(logins) > 1 {
		// The first will do if the registry cannot be reached: workers may have the image.
		if r, err := connect(ctx, network{transport: http.DefaultTransport, stallTimeout: StallTimeout}, img.GetRepository(), ""); err == nil {
			if resp, err := r.request(ctx, http.MethodHead, "manifests/"+img.GetDigest(), ""); err == nil && r.hasLogin {
				_ = resp.Body.Close() // empty
				logins = r.session.Load().logins
			}
		}
	}
	text, err := json.Marshal(&logins[0])
	return string(text), err
}

func decodeLogin(login string) ([]authn.AuthConfig, error) {
	var config authn.AuthConfig
	if json.Unmarshal([]byte(login), &config) != nil {
		// The decoder's error may quote the secret.
		return nil, errors.New("the submitter's login for the registry is malformed")
	}
	return []authn.AuthConfig{config}, nil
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

// authFile is Docker's config.json, or podman's auth.json. The keychain of go-containerregistry 0.22.1
// reads only one file, and takes any entry of a host, whatever its namespace.
type authFile struct {
	Auths       map[string]authn.AuthConfig
	CredHelpers map[string]string
	CredsStore  string
}

// readAuthFiles returns those that exist, in the order in which they count. The places of
// podman's are from containers-auth.json(5), podman 4.3.
func readAuthFiles() (found []authFile, failure error) {
	add := func(source string, text []byte) {
		var f authFile
		if json.Unmarshal(text, &f) == nil {
			found = append(found, f)
		} else if len(bytes.TrimSpace(text)) > 0 {
			failure = cmp.Or(failure, fmt.Errorf("%s is malformed", source)) // the decoder's error may quote a secret
		}
	}
	add("DOCKER_AUTH_CONFIG", []byte(os.Getenv("DOCKER_AUTH_CONFIG")))
	podman := "/run/containers/" + strconv.Itoa(os.Getuid()) + "/auth.json"
	if dir := os.Getenv("XDG_RUNTIME_DIR"); dir != "" {
		podman = filepath.Join(dir, "containers/auth.json")
	}
	for _, file := range []string{
		os.Getenv("REGISTRY_AUTH_FILE"), userPath("DOCKER_CONFIG", ".docker", "config.json"), podman, userPath("XDG_CONFIG_HOME", ".config", "containers/auth.json"),
	} {
		if text, err := os.ReadFile(file); err == nil {
			add(file, text)
		} else if !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, fs.ErrPermission) {
			failure = cmp.Or(failure, err)
		}
	}
	return found, failure
}

// userPath returns a path below the directory that a variable names, or else below inHome. Empty: there is no home.
func userPath(variable, inHome, below string) string {
	if dir := os.Getenv(variable); dir != "" {
		return filepath.Join(dir, below)
	}
	if home, err := os.UserHomeDir(); err == nil {
		return filepath.Join(home, inHome, below)
	}
	return ""
}

// scopeOf returns HOST[/NAMESPACE] for a key of an authFile. Docker's keys may be URLs, whose path means nothing.
func scopeOf(key string) string {
	_, address, isURL := strings.Cut(key, "://")
	if !isURL {
		address = key
	}
	host, namespace, _ := strings.Cut(strings.TrimSuffix(address, "/"), "/")
	if host = strings.ToLower(host); host == name.DefaultRegistry || host == "registry-1.docker.io" {
		host = "docker.io"
	}
	if isURL {
		return host
	}
	return path.Join(host, namespace)
}

// findLogins returns the logins for a repository, those of the longest namespace first, and the first failure to read one.
func findLogins(ctx context.Context, repo name.Repository) (logins []authn.AuthConfig, failure error) {
	files, failure := readAuthFiles()
	add := func(login authn.AuthConfig) {
		if login.Username != "" {
			login.Auth = "" // the same again
		}
		if login != (authn.AuthConfig{}) && !slices.Contains(logins, login) {
			logins = append(logins, login)
		}
	}
	host := loginHost(repo)
	for scope := host + "/" + repo.RepositoryStr(); scope != "."; scope = path.Dir(scope) {
		for _, f := range files {
			if helper, server := f.helper(host); scope == host && helper != "" {
				login, err := askHelper(ctx, helper, server)
				add(login)
				failure = cmp.Or(failure, err)
			}
			for _, key := range slices.Sorted(maps.Keys(f.Auths)) {
				if scopeOf(key) == scope {
					add(f.Auths[key])
				}
			}
		}
	}
	return logins, failure
}

// helper returns the credential helper for a host, or "", and the name by which that knows the host.
func (f authFile) helper(host string) (helper, server string) {
	for _, key := range slices.Sorted(maps.Keys(f.CredHelpers)) {
		if scopeOf(key) == host {
			return f.CredHelpers[key], key
		}
	}
	if host == "docker.io" {
		return f.CredsStore, authn.DefaultAuthKey
	}
	return f.CredsStore, host
}

// askHelper returns an empty login if the helper has none.
func askHelper(ctx context.Context, helper, server string) (authn.AuthConfig, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, helperTimeout, errors.New("the credential helper does not answer"))
	defer cancel()
	var found *credentials.Credentials
	done := make(chan error, 1)
	// docker-credential-helpers 0.9.3 takes no context.
	go func() {
		var err error
		found, err = client.Get(client.NewShellProgramFunc("docker-credential-"+helper), server)
		done <- err
	}()
	select {
	case <-ctx.Done():
		return authn.AuthConfig{}, context.Cause(ctx)
	case err := <-done:
		switch {
		case credentials.IsErrCredentialsNotFound(err):
			return authn.AuthConfig{}, nil
		case err != nil:
			return authn.AuthConfig{}, err
		case found.Username == "<token>": // docker/cli 29.7, cli/config/credentials/native_store.go
			return authn.AuthConfig{IdentityToken: found.Secret}, nil
		}
		return authn.AuthConfig{Username: found.Username, Password: found.Secret}, nil
	}
}
