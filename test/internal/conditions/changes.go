// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
)

// checkedFiles are the pathspecs of all that is checked.
var checkedFiles = []string{"--", "*.go", "*.py", ":(exclude,glob)**/testdata/**"}

// version is the content of a changed file, either at the base commit or in the work tree.
type version struct {
	// path begins at the top of the clone.
	path   string
	atBase bool
	lines  []string
	// changed has the numbers of the lines that the other version lacks.
	changed  map[int]bool
	findings []finding
}

func newVersion(atBase bool) *version {
	return &version{atBase: atBase, changed: make(map[int]bool)}
}

func (v *version) addLine(line string, changed bool) {
	v.lines = append(v.lines, line)
	v.changed[len(v.lines)] = changed
}

func (v *version) source() string { return strings.Join(v.lines, "") }

// touches is true if a line of the finding has changed. A change may break the syntax in any line.
func (v *version) touches(f finding) bool {
	for line := f.Line; line <= f.LastLine; line++ {
		if v.changed[line] {
			return true
		}
	}
	return f.Rule == badSyntax
}

// changedVersions returns both versions of each file that differs from the base commit. top is the top of the clone.
func changedVersions(top, base string) ([]*version, error) {
	// With so much context, the patch has both versions in full. The other flags undo a user's configuration.
	arguments := []string{
		"-c", "diff.suppressBlankEmpty=false", "diff", "--unified=10000000", "--text", "--diff-algorithm=histogram",
		"--no-renames", "--no-color", "--no-ext-diff", "--no-textconv", "--no-prefix", base,
	}
	patch, err := git(top, append(arguments, checkedFiles...)...)
	if err != nil {
		return nil, err
	}
	untracked, err := untrackedVersions(top)
	if err != nil {
		return nil, err
	}
	return append(parsePatch(patch), untracked...), nil
}

// parsePatch reads a patch that has one hunk for each file. A version that does not exist has no lines.
func parsePatch(patch string) []*version {
	var versions []*version
	var before, after *version
	inHunk := false
	for line := range strings.Lines(patch) {
		switch {
		case strings.HasPrefix(line, "diff --git "):
			before = newVersion(true)
			after = newVersion(false)
			inHunk = false
		case inHunk:
			addHunkLine(before, after, line)
		case strings.HasPrefix(line, "--- "):
			before.path = headerPath(line)
		case strings.HasPrefix(line, "+++ "):
			after.path = headerPath(line)
		case strings.HasPrefix(line, "@@ "):
			versions = append(versions, before, after)
			inHunk = true
		}
	}
	return versions
}

func addHunkLine(before, after *version, line string) {
	switch line[0] {
	case ' ':
		before.addLine(line[1:], false)
		after.addLine(line[1:], false)
	case '-':
		before.addLine(line[1:], true)
	case '+':
		after.addLine(line[1:], true)
	}
}

// headerPath reads the line "+++ PATH". Git puts a tab after a path with a space, and quotes an unusual one.
func headerPath(line string) string {
	path := strings.TrimRight(line[len("+++ "):], "\t\n")
	if unquoted, err := strconv.Unquote(path); err == nil {
		return unquoted
	}
	return path
}

func untrackedVersions(top string) ([]*version, error) {
	list, err := git(top, append([]string{"ls-files", "-z", "--others", "--exclude-standard"}, checkedFiles...)...)
	if err != nil {
		return nil, err
	}
	var versions []*version
	for path := range strings.FieldsFuncSeq(list, func(r rune) bool { return r == 0 }) {
		file := filepath.Join(top, path)
		// An editor's lock, such as .#main.go, is a link that leads nowhere.
		if info, err := os.Lstat(file); err == nil && !info.Mode().IsRegular() {
			continue
		}
		content, err := os.ReadFile(file)
		if err != nil {
			return nil, err
		}
		v := newVersion(false)
		v.path = path
		for line := range strings.Lines(string(content)) {
			v.addLine(line, true)
		}
		versions = append(versions, v)
	}
	return versions, nil
}

func git(dir string, arguments ...string) (string, error) {
	command := exec.Command("git", arguments...)
	command.Dir = dir
	return output(command)
}

// output runs a command and returns what it has printed. An error includes the command's own message.
func output(command *exec.Cmd) (string, error) {
	var complaint strings.Builder
	command.Stderr = &complaint
	printed, err := command.Output()
	if err != nil {
		return "", fmt.Errorf("run %s: %w: %s", command.Args[0], err, strings.TrimSpace(complaint.String()))
	}
	return string(printed), nil
}
