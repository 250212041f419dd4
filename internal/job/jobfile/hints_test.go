// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

var (
	quotedRE = regexp.MustCompile("`([^`]+)`")
	flowRE   = regexp.MustCompile(`(?:such as|or) (\{.*\}|\[[^\]]*\])`)
	meantRE  = regexp.MustCompile(`did you mean (\S+)\?`)
	valueRE  = regexp.MustCompile(`(?:^|; |, | or |write |such as )([^\s,;]*[0-9][^\s,;]*|true|false)(?:$| if | is in | in minutes| for bytes|, or |,| or )`)
)

// suggested are the values and keys that a hint says to write. What has a gap to fill in
// is none, and neither is a command of the shell.
func suggested(hint string) (list []string) {
	for _, m := range quotedRE.FindAllStringSubmatch(hint, -1) {
		if s := m[1]; !strings.ContainsAny(s, "…") && strings.Contains(s, ": ") {
			list = append(list, s)
		}
	}
	if m := meantRE.FindStringSubmatch(hint); m != nil && !strings.HasPrefix(m[1], "{") {
		list = append(list, strings.Trim(m[1], `"`))
	}
	rest := quotedRE.ReplaceAllString(hint, "")
	for _, m := range flowRE.FindAllStringSubmatch(rest, -1) {
		list = append(list, m[1])
	}
	rest = flowRE.ReplaceAllString(rest, "")
	for _, m := range valueRE.FindAllStringSubmatch(rest, -1) {
		list = append(list, m[1])
	}
	return list
}

// TestHints tries what the hints of all bad files suggest: it must not be refused in turn.
func TestHints(t *testing.T) {
	t.Parallel()
	tried := 0
	for _, file := range goldenFiles(t, "bad", 150) {
		src, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		_, err = Load(t.Context(), file, Options{})
		e, ok := errors.AsType[*Error](err)
		if !ok {
			t.Fatalf("%s: %v", file, err)
		}
		for _, d := range e.Diagnostics {
			if d.Path == "" || d.File != file {
				continue // not YAML, or about another file
			}
			for _, s := range suggested(d.Hint) {
				tried++
				if why := tryHint(t, file, src, d, s); why != "" {
					t.Errorf("%s: %s\n  hint: %s\n  %q is refused: %s", filepath.Base(file), d.Message, d.Hint, s, why)
				}
			}
		}
	}
	if tried < 80 {
		t.Errorf("only %d hints suggest something", tried)
	}
}

// TestOtherNames does the same for the keys of neighbouring systems.
func TestOtherNames(t *testing.T) {
	t.Parallel()
	for path, frame := range map[string]string{
		"": "KEY: 1", "resources": "resources: {KEY: 1}", "resources.gpu": "array: 2\nresources: {gpu: {KEY: 1}}",
		"multiNode": "multiNode: {nodes: 4, KEY: 1}", "multiNode.groups[]": "multiNode: {nodes: 4, groups: [{KEY: 1}]}",
		"image": "image: {name: " + appImage + ", KEY: 1}",
	} {
		for key := range foreignKeyHints[path] {
			if strings.Contains(key, ".") {
				continue // paths cannot name it
			}
			src := []byte("run: a\n" + strings.Replace(frame, "KEY", key, 1) + "\n")
			_, err := Parse("job.yaml", src)
			e, ok := errors.AsType[*Error](err)
			if !ok {
				t.Errorf("%s: %v", src, err)
				continue
			}
			for _, s := range suggested(e.Diagnostics[0].Hint) {
				if why := tryHint(t, "job.yaml", src, e.Diagnostics[0], s); why != "" {
					t.Errorf("%s  %q is refused: %s", src, s, why)
				}
			}
		}
	}
}

// tryHint puts what was suggested wherever it can have been meant: in place of the value, of
// the key, beside them, or at the top. Somewhere it has to be taken.
func tryHint(t *testing.T, file string, src []byte, d Diagnostic, suggestion string) (why string) {
	t.Helper()
	for _, put := range []func(root, value *node) string{
		func(root, v *node) string { return replaceValue(root, d.Path, v) },
		func(root, v *node) string { return replaceValue(root, parentOf(d.Path), v) },
		func(root, v *node) string { return replaceKey(root, d, v) },
		func(root, v *node) string { return replaceWord(root, d, v) },
		func(root, v *node) string { return merge(root, parentOf(d.Path), d.Path, v) },
		func(root, v *node) string { return merge(root, parentOf(d.Path), "", v) },
		func(root, v *node) string { return merge(root, parentOf(parentOf(d.Path)), "", v) },
		func(root, v *node) string { return merge(root, d.Path, "", v) },
		func(root, v *node) string { return merge(root, "", d.Path, v) },
	} {
		text, ds := normalise(file, src)
		if ds != nil {
			return ""
		}
		root, ds := parseYAML(newSource(file, text), text)
		if ds != nil {
			return ""
		}
		value, ds := parseYAML(newSource("hint", suggestion), suggestion)
		if ds != nil {
			return ds[0].Message
		}
		at := put(root, value)
		if at == "-" {
			continue
		}
		f, err := decodeFile(file, root)
		if err == nil {
			abs, _ := filepath.Abs(file)
			o := Options{Getenv: func(string) (string, bool) { return "x", true }}
			if c := f.Spec.GetContainer(); c != nil { // no registry must be asked for it
				o = withImages(o, testImage(c.GetImage().GetName()))
			}
			_, err = f.load(t.Context(), abs, o)
		}
		if why = about(err, d, at); why == "" {
			return ""
		}
	}
	if why == "" {
		why = "there is no place for it"
	}
	return why
}

// about is what err says of the place that was changed, or still says of the mistake.
func about(err error, d Diagnostic, at string) string {
	e, ok := errors.AsType[*Error](err)
	if !ok {
		return ""
	}
	for _, x := range e.Diagnostics {
		switch {
		case x.Message == d.Message && x.Path == d.Path:
			return x.Message
		case x.File != "hint" && (at == "" || x.Path != at || x.File != d.File):
		case strings.Contains(x.Message, "has no effect with"), strings.Contains(x.Message, "no file"), strings.Contains(x.Message, "excludes every"):
			// Another mistake of the file, or an example that names files.
		default:
			return x.Message
		}
	}
	return ""
}

func parentOf(path string) string { return path[:max(strings.LastIndexAny(path, ".["), 0)] }

func replaceValue(root *node, path string, v *node) string {
	at := root.find(path)
	if !at.exact {
		return "-"
	}
	*at.node = *v
	return path
}

// replaceKey gives the key of a diagnostic another name.
func replaceKey(root *node, d Diagnostic, v *node) string {
	parent := root.find(parentOf(d.Path))
	if !v.isScalar() || !strings.HasPrefix(d.Message, "unknown key") {
		return "-"
	}
	for i := range parent.entries {
		if k := parent.entries[i].key; k.line == d.Line && k.col == d.Column {
			renamed := *k
			renamed.text = v.text
			parent.entries[i].key = &renamed
			return keyPath(parentOf(d.Path), v.text)
		}
	}
	return "-"
}

// replaceWord replaces the part of a text that is marked.
func replaceWord(root *node, d Diagnostic, v *node) string {
	at := root.find(d.Path)
	line := []rune(d.Source)
	word := string(line[d.Column-1 : min(d.Column-1+d.Length, len(line))])
	if !at.exact || at.kind != kindString || !v.isScalar() || !strings.Contains(at.text, word) {
		return "-"
	}
	at.text = strings.Replace(at.text, word, v.text, 1)
	return d.Path
}

// merge adds the entries of v to the mapping at path, in place of the one that the path
// without names.
func merge(root *node, path, without string, v *node) string {
	at := root.find(path)
	if v.kind != kindMap || !at.exact || at.kind != kindMap {
		return "-"
	}
	drop := func(m *node, key string) {
		for i := range m.entries {
			if m.entries[i].key.text == key {
				m.entries = append(m.entries[:i:i], m.entries[i+1:]...)
				return
			}
		}
	}
	if without != "" {
		if p := root.find(parentOf(without)); p.exact && p.kind == kindList {
			p.items = nil
		} else if p.exact {
			drop(p.node, strings.TrimPrefix(without[len(parentOf(without)):], "."))
		}
	}
	for _, e := range v.entries {
		drop(at.node, e.key.text)
		at.entries = append(at.entries, e)
	}
	return path
}
