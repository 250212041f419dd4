// SPDX-License-Identifier: Apache-2.0

package credential

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestContexts(t *testing.T) {
	t.Parallel()
	c := Contexts{Dir: filepath.Join(t.TempDir(), "contexts")}
	if l, err := c.List(); err != nil || len(l) != 0 {
		t.Errorf("%v, %v", l, err)
	}
	if name, err := c.Current(); err != nil || name != "" {
		t.Errorf("current %q, %v", name, err)
	}
	for _, x := range []Context{{Name: "prod", Addr: "a:1,b:1", Cluster: "id"}, {Name: "lab", Addr: "c:1"}} {
		if err := c.Save(x); err != nil {
			t.Fatal(err)
		}
	}
	want := []Context{{Name: "lab", Addr: "c:1", Dir: filepath.Join(c.Dir, "lab")}, {Name: "prod", Addr: "a:1,b:1", Cluster: "id", Dir: filepath.Join(c.Dir, "prod")}}
	got, err := c.List()
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
	if x, err := c.ForAddr("b:1"); err != nil || x == nil || x.Name != "prod" {
		t.Errorf("%v, %v", x, err)
	}
	if x, err := c.ForAddr("d:1"); err != nil || x != nil {
		t.Errorf("%v, %v", x, err)
	}
	if err := c.Use("prod"); err != nil {
		t.Fatal(err)
	}
	if err := c.Use("none"); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("use what is not there: %v", err)
	}
	if name, err := c.Current(); err != nil || name != "prod" {
		t.Errorf("current %q, %v", name, err)
	}
	if err := c.Remove("prod"); err != nil {
		t.Fatal(err)
	}
	if name, err := c.Current(); err != nil || name != "" {
		t.Errorf("current %q after its removal, %v", name, err)
	}
	if err := c.Remove("prod"); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("removed twice: %v", err)
	}
	for _, name := range []string{"", "..", "a/b", ".current"} {
		if _, err := c.Get(name); err == nil || errors.Is(err, fs.ErrNotExist) {
			t.Errorf("%q: %v", name, err)
		}
	}
}

func TestContextsArePrivate(t *testing.T) {
	t.Parallel()
	c := Contexts{Dir: filepath.Join(t.TempDir(), "contexts")}
	if err := c.Save(Context{Name: "x", Addr: "a:1"}); err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(c.Dir, "x", contextFile)
	if st, err := os.Stat(path); err != nil || st.Mode().Perm() != 0o600 {
		t.Errorf("%v, %v", st.Mode(), err)
	}
	if err := os.Chmod(path, 0o644); err != nil {
		t.Fatal(err)
	}
	if _, err := c.Get("x"); err == nil {
		t.Error("a context that others may read was taken")
	}
	if err := os.WriteFile(path, []byte("{"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Chmod(path, 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := c.List(); err == nil {
		t.Error("a damaged context was taken")
	}
}

// TestLearn: what a cluster tells of its coordinators is added, replaced by what it
// tells later, and never in place of what the user has given.
func TestLearn(t *testing.T) {
	t.Parallel()
	c := Contexts{Dir: t.TempDir()}
	if err := c.Learn("lab", []string{"10.0.0.1:7480"}); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a context that is not there learns: %v", err)
	}
	if err := c.Save(Context{Name: "lab", Addr: "cluster.lab:7480,10.0.0.1:7480", Cluster: "x"}); err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct {
		told []string
		want string
	}{
		{[]string{"10.0.0.2:7480", "10.0.0.1:7480"}, "cluster.lab:7480,10.0.0.1:7480,10.0.0.2:7480"},
		{nil, "cluster.lab:7480,10.0.0.1:7480,10.0.0.2:7480"}, // a coordinator that does not say
		{[]string{"10.0.0.3:7480"}, "cluster.lab:7480,10.0.0.1:7480,10.0.0.3:7480"},
	} {
		if err := c.Learn("lab", tt.told); err != nil {
			t.Fatal(err)
		}
		x, err := c.Get("lab")
		if err != nil {
			t.Fatal(err)
		}
		if x.Addrs() != tt.want || x.Cluster != "x" {
			t.Errorf("told %v: %q, want %q", tt.told, x.Addrs(), tt.want)
		}
	}
	x, err := c.ForAddr("10.0.0.3:7480")
	if err != nil || x == nil || x.Name != "lab" {
		t.Errorf("by an address that was learned: %v, %v", x, err)
	}
}
