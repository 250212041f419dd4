// SPDX-License-Identifier: Apache-2.0

package credential

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/sys/atomicfile"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

// Context is a cluster that the user has logged in to.
type Context struct {
	Name string `json:"-"`
	// Addr is that of its coordinators, separated by commas.
	Addr    string `json:"addr"`
	Cluster string `json:"cluster,omitempty"`
	// Learned are the coordinators that the cluster has advertised since. Addr is kept too, since it
	// may be a DNS name for all of them.
	Learned []string `json:"learned,omitempty"`
	// Dir holds key and certificate.
	Dir string `json:"-"`
}

// Addrs are all addresses that are known, separated by commas.
func (x Context) Addrs() string {
	list := strings.Split(x.Addr, ",")
	for _, a := range x.Learned {
		if !slices.Contains(list, a) {
			list = append(list, a)
		}
	}
	return strings.Join(list, ",")
}

// Contexts is a directory of contexts. The zero value is the user's own.
type Contexts struct {
	// Dir holds one directory per context, and the name of the current one.
	// Default: volley/contexts in the user's configuration directory.
	Dir string
}

const (
	contextFile = "context.json"
	// currentFile cannot be the name of a context.
	currentFile = ".current"
)

var contextRE = lazyregexp.New(`^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$`)

// CheckContext says what is wrong with the name of a context.
func CheckContext(name string) error {
	if !contextRE.MatchString(name) {
		return fmt.Errorf("context %q: 1 to 64 letters, digits, '-', '_' and '.', beginning with a letter or digit", name)
	}
	return nil
}

func (c Contexts) dir() (string, error) {
	if c.Dir != "" {
		return c.Dir, nil
	}
	base, err := os.UserConfigDir()
	if err != nil {
		return "", fmt.Errorf("find the user's configuration directory: %w", err)
	}
	return filepath.Join(base, "volley", "contexts"), nil
}

// Path is the directory of a context, which need not be there.
func (c Contexts) Path(name string) (string, error) {
	if err := CheckContext(name); err != nil {
		return "", err
	}
	dir, err := c.dir()
	return filepath.Join(dir, name), err
}

// Get finds a context. One that is not there gives an error that is
// fs.ErrNotExist.
func (c Contexts) Get(name string) (Context, error) {
	path, err := c.Path(name)
	if err != nil {
		return Context{}, err
	}
	data, err := ReadFile(filepath.Join(path, contextFile), maxToken)
	if errors.Is(err, fs.ErrNotExist) {
		return Context{}, fmt.Errorf("context %q: %w", name, fs.ErrNotExist)
	}
	x := Context{Name: name, Dir: path}
	if err == nil {
		err = json.Unmarshal(data, &x)
	}
	if err == nil && x.Addr == "" {
		err = errors.New("it has no address")
	}
	if err != nil {
		return Context{}, fmt.Errorf("context %q: %w", name, err)
	}
	return x, nil
}

// Save writes a context whose key and certificate are in place already.
func (c Contexts) Save(x Context) error {
	path, err := c.Path(x.Name)
	if err != nil {
		return err
	}
	data, err := json.Marshal(x)
	if err == nil {
		err = os.MkdirAll(path, 0o700)
	}
	if err == nil {
		err = atomicfile.Write(filepath.Join(path, contextFile), append(data, '\n'), 0o600)
	}
	if err != nil {
		return fmt.Errorf("save context %q: %w", x.Name, err)
	}
	return nil
}

// List lists the contexts by name.
func (c Contexts) List() ([]Context, error) {
	dir, err := c.dir()
	if err != nil {
		return nil, err
	}
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("list the contexts: %w", err)
	}
	var list []Context
	for _, e := range entries {
		if !e.IsDir() || CheckContext(e.Name()) != nil {
			continue
		}
		x, err := c.Get(e.Name())
		if errors.Is(err, fs.ErrNotExist) {
			continue // a login that was refused
		}
		if err != nil {
			return nil, err
		}
		list = append(list, x)
	}
	return list, nil
}

// Current is the name of the context that is used; empty: none is.
func (c Contexts) Current() (string, error) {
	dir, err := c.dir()
	if err != nil {
		return "", err
	}
	data, err := ReadFile(filepath.Join(dir, currentFile), maxToken)
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	if err != nil {
		return "", fmt.Errorf("find the current context: %w", err)
	}
	return strings.TrimSpace(string(data)), nil
}

// Use makes a context the current one; empty: none.
func (c Contexts) Use(name string) error {
	dir, err := c.dir()
	if err != nil {
		return err
	}
	if name == "" {
		if err := os.Remove(filepath.Join(dir, currentFile)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("use no context: %w", err)
		}
		return nil
	}
	if _, err := c.Get(name); err != nil {
		return err
	}
	if err := atomicfile.Write(filepath.Join(dir, currentFile), []byte(name+"\n"), 0o600); err != nil {
		return fmt.Errorf("use context %q: %w", name, err)
	}
	return nil
}

// Remove forgets a context with its key. The certificate stays valid to its
// end, for whoever has a copy.
func (c Contexts) Remove(name string) error {
	x, err := c.Get(name)
	if err != nil {
		return err
	}
	if current, err := c.Current(); err != nil {
		return err
	} else if current == name {
		if err := c.Use(""); err != nil {
			return err
		}
	}
	if err := os.RemoveAll(x.Dir); err != nil {
		return fmt.Errorf("remove context %q: %w", name, err)
	}
	return nil
}

// ForAddr finds the context that has an address; nil: none has.
func (c Contexts) ForAddr(addr string) (*Context, error) {
	list, err := c.List()
	if err != nil {
		return nil, err
	}
	for _, x := range list {
		if x.Addr == addr || x.Addrs() == addr || slices.Contains(strings.Split(x.Addrs(), ","), addr) {
			return &x, nil
		}
	}
	return nil, nil
}

// Learn records the coordinators that a cluster has advertised. It writes only if they changed, and
// never recreates a removed context.
func (c Contexts) Learn(name string, addrs []string) error {
	x, err := c.Get(name)
	if err != nil {
		return err
	}
	addrs = slices.Sorted(slices.Values(addrs))
	if len(addrs) == 0 || slices.Equal(addrs, x.Learned) {
		return nil
	}
	x.Learned = addrs
	return c.Save(x)
}
