// SPDX-License-Identifier: Apache-2.0

package kubeapi

import (
	"cmp"
	"encoding/base64"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/volley-batch/volley/internal/text/syntaxerror"
)

type kubeconfig struct {
	CurrentContext            string `yaml:"current-context"`
	Clusters, Users, Contexts []configEntry
}

// configEntry is an item of any of the three lists.
type configEntry struct {
	Name    string
	Cluster clusterConfig
	User    userConfig
	Context struct{ Cluster, User, Namespace string }
}

type clusterConfig struct {
	Server     string `json:"server"`
	CAFile     string `json:"-" yaml:"certificate-authority"`
	CAData     string `json:"certificate-authority-data,omitempty" yaml:"certificate-authority-data"`
	ServerName string `json:"tls-server-name,omitempty" yaml:"tls-server-name"`
	Insecure   bool   `json:"insecure-skip-tls-verify,omitempty" yaml:"insecure-skip-tls-verify"`
	ProxyURL   string `json:"proxy-url,omitempty" yaml:"proxy-url"`
}

type userConfig struct {
	CertFile  string `yaml:"client-certificate"`
	CertData  string `yaml:"client-certificate-data"`
	KeyFile   string `yaml:"client-key"`
	KeyData   string `yaml:"client-key-data"`
	Token     string
	TokenFile string `yaml:"tokenFile"`
	Exec      execPlugin
	// These are refused.
	As, Username string
	AuthProvider any `yaml:"auth-provider"`
}

// findContext returns a context with its cluster and user. An empty path or name is found as kubectl does.
func findContext(paths, name, accountDir string) (configEntry, error) {
	home, _ := os.UserHomeDir() // a service may have none
	searched := cmp.Or(paths, os.Getenv("KUBECONFIG"), filepath.Join(home, ".kube", "config"))
	var all kubeconfig
	for _, path := range filepath.SplitList(searched) {
		if err := all.appendFile(path); err != nil && (paths != "" || !errors.Is(err, fs.ErrNotExist)) {
			return configEntry{}, fmt.Errorf("kubeconfig %s: %w", path, err)
		}
	}
	name = cmp.Or(name, all.CurrentContext)
	if host := os.Getenv("KUBERNETES_SERVICE_HOST"); host != "" && name == "" && paths == "" {
		return readServiceAccount(net.JoinHostPort(host, os.Getenv("KUBERNETES_SERVICE_PORT")), accountDir)
	}
	found := firstNamed(all.Contexts, name)
	user := firstNamed(all.Users, found.Context.User)
	found.Cluster, found.User = firstNamed(all.Clusters, found.Context.Cluster).Cluster, user.User
	switch {
	case name == "":
		return found, fmt.Errorf("kubeconfig %s is missing or has no current context, and this is no pod", searched)
	case found.Name == "":
		return found, fmt.Errorf("kubeconfig %s has no context %q", searched, name)
	case found.Cluster.Server == "" || user.Name != found.Context.User:
		return found, fmt.Errorf("kubeconfig %s lacks the cluster or the user of context %q", searched, name)
	case found.User.As != "" || found.User.Username != "" || found.User.AuthProvider != nil:
		return found, fmt.Errorf("kubeconfig %s, user %q: `as`, `username` and `auth-provider` are not supported: use a certificate, a token or an exec plugin", searched, user.Name)
	}
	return found, nil
}

func firstNamed(entries []configEntry, name string) configEntry {
	if i := slices.IndexFunc(entries, func(e configEntry) bool { return e.Name == name }); i >= 0 {
		return entries[i]
	}
	return configEntry{}
}

// appendFile adds the entries of a file, whose paths are relative to it.
func (k *kubeconfig) appendFile(path string) error {
	data, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	var file kubeconfig
	if err := yaml.Unmarshal(data, &file); err != nil {
		return syntaxerror.ExplainYAML(string(data), err)
	}
	resolvePaths := func(names ...*string) {
		for _, name := range names {
			if *name != "" && !filepath.IsAbs(*name) {
				*name = filepath.Dir(path) + "/" + *name
			}
		}
	}
	for _, e := range file.Clusters {
		resolvePaths(&e.Cluster.CAFile)
		k.Clusters = append(k.Clusters, e)
	}
	for _, e := range file.Users {
		resolvePaths(&e.User.CertFile, &e.User.KeyFile, &e.User.TokenFile)
		if strings.Contains(e.User.Exec.Command, "/") {
			resolvePaths(&e.User.Exec.Command)
		}
		k.Users = append(k.Users, e)
	}
	k.CurrentContext, k.Contexts = cmp.Or(k.CurrentContext, file.CurrentContext), append(k.Contexts, file.Contexts...)
	return nil
}

func readServiceAccount(addr, dir string) (found configEntry, err error) {
	namespace, err := os.ReadFile(filepath.Join(dir, "namespace"))
	found.Context.Namespace = strings.TrimSpace(string(namespace))
	found.Cluster = clusterConfig{Server: "https://" + addr, CAFile: filepath.Join(dir, "ca.crt")}
	found.User.TokenFile = filepath.Join(dir, "token")
	return found, err
}

// readDataOrFile returns a value that is given in base64, as a file, or not at all.
func readDataOrFile(data, path string) (string, error) {
	value, err := base64.StdEncoding.DecodeString(data)
	if data == "" && path != "" {
		value, err = os.ReadFile(path)
	}
	return string(value), err
}
