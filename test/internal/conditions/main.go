// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
)

// Exit statuses.
const (
	exitClean    = 0
	exitFindings = 1
	exitError    = 2
)

func main() {
	os.Exit(run(".", os.Args[1:], os.Stdout))
}

// run checks the clone whose top is dir, and returns the exit status.
func run(dir string, arguments []string, out io.Writer) int {
	if len(arguments) != 1 {
		fmt.Fprintln(out, "usage: conditions COMMIT")
		return exitError
	}
	if _, err := os.Stat(filepath.Join(dir, ".git")); errors.Is(err, fs.ErrNotExist) {
		fmt.Fprintln(out, "conditions: NOTHING WAS CHECKED: this folder is not the top of a git clone, so new lines cannot be told from old ones")
		return exitClean
	}
	messages, err := check(dir, arguments[0], out)
	if err != nil {
		fmt.Fprintln(out, "conditions:", err)
		return exitError
	}
	if len(messages) == 0 {
		return exitClean
	}
	for _, message := range messages {
		fmt.Fprintln(out, message)
	}
	fmt.Fprintf(out, "conditions: %d to rewrite in new and changed lines; see Style in CONTRIBUTING.md\n", len(messages))
	return exitFindings
}

// check returns a message for each new finding. It warns if it cannot look as far back as base.
func check(top, base string, warnings io.Writer) ([]string, error) {
	if _, err := git(top, "rev-parse", "HEAD"); err != nil {
		return nil, err
	}
	if _, err := git(top, "cat-file", "-e", "--end-of-options", base+"^{commit}"); err != nil {
		fmt.Fprintf(warnings, "conditions: ONLY UNCOMMITTED CHANGES WERE CHECKED: this clone lacks the commit %s; run `git fetch --unshallow`\n", base)
		base = "HEAD"
	}
	versions, err := changedVersions(top, base)
	if err != nil {
		return nil, err
	}
	if err := addFindings(versions); err != nil {
		return nil, err
	}
	return newFindings(versions), nil
}

func addFindings(versions []*version) error {
	var python []*version
	var sources []string
	for _, v := range versions {
		switch path.Ext(v.path) {
		case ".go":
			v.findings = checkGo(v.source())
		case ".py":
			python = append(python, v)
			sources = append(sources, v.source())
		}
	}
	findings, err := checkPython(sources)
	if err != nil {
		return err
	}
	for i, v := range python {
		v.findings = findings[i]
	}
	return nil
}

// placedFinding is a finding with its file.
type placedFinding struct {
	finding
	path string
}

// newFindings returns the messages for the findings in added lines, without those that have only moved.
func newFindings(versions []*version) []string {
	var added, removed []placedFinding
	for _, v := range versions {
		for _, f := range v.findings {
			switch {
			case !v.touches(f):
			case v.atBase:
				removed = append(removed, placedFinding{f, v.path})
			default:
				added = append(added, placedFinding{f, v.path})
			}
		}
	}
	// Moves within a file come first, so that a copy in another file is the one that is reported.
	added, removed = cancelPairs(added, removed, func(f placedFinding) string { return f.path + " " + f.fingerprint() })
	added, _ = cancelPairs(added, removed, placedFinding.fingerprint)

	slices.SortStableFunc(added, func(a, b placedFinding) int {
		return cmp.Or(cmp.Compare(a.path, b.path), cmp.Compare(a.Line, b.Line))
	})
	var messages []string
	for _, f := range added {
		messages = append(messages, f.message(f.path))
	}
	return messages
}

// cancelPairs pairs added with removed findings that have the same key, and returns what is left of both.
func cancelPairs(added, removed []placedFinding, key func(placedFinding) string) (addedLeft, removedLeft []placedFinding) {
	unpaired := make(map[string][]placedFinding)
	for _, f := range removed {
		unpaired[key(f)] = append(unpaired[key(f)], f)
	}
	for _, f := range added {
		if partners := unpaired[key(f)]; len(partners) > 0 {
			unpaired[key(f)] = partners[1:]
		} else {
			addedLeft = append(addedLeft, f)
		}
	}
	for _, rest := range unpaired {
		removedLeft = append(removedLeft, rest...)
	}
	return addedLeft, removedLeft
}
