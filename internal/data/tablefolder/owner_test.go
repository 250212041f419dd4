// SPDX-License-Identifier: Apache-2.0

package tablefolder

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/volley-batch/volley/internal/data/export"
)

var firstOwner = Owner{Cluster: "lab", User: "first", Dir: "/a", Folder: []string{"inode"}, Project: []string{"inode", "git"}}

func TestWhoContinuesATable(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		next Owner
		may  bool
	}{
		"new state directory":     {Owner{Cluster: "new", User: "first", Dir: "/a"}, true},
		"clone":                   {Owner{Cluster: "lab", User: "first", Dir: "/b", Project: []string{"git"}}, true},
		"same folder, other name": {Owner{Cluster: "local", User: "second", Dir: "/a", Folder: []string{"inode"}}, true},
		"other project":           {Owner{Cluster: "lab", User: "first", Dir: "/b"}, false},
		"colleague in the folder": {Owner{Cluster: "lab", User: "second", Dir: "/a", Folder: []string{"inode"}}, false},
		"colleague's clone":       {Owner{Cluster: "local", User: "second", Dir: "/a", Project: []string{"git"}}, false},
	} {
		o := optionsFor(t.TempDir(), export.JSONL)
		o.Owner = firstOwner
		if err := writeRounds(o, []string{`{"n":1}`}); err != nil {
			t.Fatal(err)
		}
		o.Owner = tt.next
		err, want := writeRounds(o, []string{`{"n":2}`}), `{"n":1}`
		if tt.may {
			want = `{"n":2}`
		}
		if got := strings.Join(sortedLines(o.To), ""); got != want || (err == nil) != tt.may || err != nil && !strings.Contains(err.Error(), `"label" of user "first" from "/a"`) {
			t.Errorf("%s: %v, and the table has %s", name, err, got)
		}
	}
}

func TestReceiptWithoutOwner(t *testing.T) {
	t.Parallel()
	o, rows := optionsFor(t.TempDir(), export.JSONL), []string{`{"n":1}`}
	if err := writeRounds(o, rows); err != nil {
		t.Fatal(err)
	}
	path := partsIn(filepath.Join(o.To, receiptFolder))[0]
	text, _ := os.ReadFile(path)
	if err := os.WriteFile(path, regexp.MustCompile(`"owner":\{.*?\},`).ReplaceAll(text, nil), 0o600); err != nil {
		t.Fatal(err)
	}
	colleague := Owner{Cluster: "lab", User: "second"}
	for i, step := range []struct {
		writer Owner
		found  *Owner
		may    bool
	}{{colleague, &firstOwner, false}, {firstOwner, nil, true}, {colleague, nil, false}} {
		o.Owner, o.FindOwner = step.writer, func(context.Context, string) (*Owner, error) { return step.found, nil }
		if err := writeRounds(o, rows); (err == nil) != step.may {
			t.Errorf("step %d: %v", i, err)
		}
	}
	if _, err := os.Stat(path); err != nil {
		t.Errorf("the part was not kept: %v", err)
	}
}

func TestFoldersBelowAStickyOne(t *testing.T) {
	t.Parallel()
	for _, isSlotUser := range []bool{true, false} {
		top := t.TempDir()
		o := optionsFor(top+"/table", export.JSONL)
		o.IsSlotUser = isSlotUser
		if err := errors.Join(os.Chmod(top, 0o777|fs.ModeSticky), os.Mkdir(top+"/plain", 0o777), writeRounds(o, []string{`{"n":1}`})); err != nil {
			t.Fatal(err)
		}
		plain, _ := os.Stat(top + "/plain")
		want := plain.Mode()
		if isSlotUser {
			want |= 0o777
		}
		for _, dir := range []string{o.To, filepath.Join(o.To, receiptFolder)} {
			if info, _ := os.Stat(dir); info.Mode() != want {
				t.Errorf("user of a slot: %v: %s has %v, want %v", isSlotUser, dir, info.Mode(), want)
			}
		}
	}
}
