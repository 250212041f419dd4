// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"fmt"
	"slices"
	"strings"
)

// applySettings applies `key.path=value` settings to the tree, so that they are
// checked exactly like the file. A value is YAML; its diagnostics point into
// the setting.
func applySettings(root *node, set []string) []Diagnostic {
	for _, s := range set {
		path, _, _ := strings.Cut(s, "=")
		if ds := applySetting(root, newSource("--set", s), s, splitSettingPath(root, path)); ds != nil {
			return ds
		}
	}
	return nil
}

// applySetting puts the value of the setting s at keys.
func applySetting(root *node, src *source, s string, keys []string) []Diagnostic {
	fail := func(from, to int, msg, hint string) []Diagnostic {
		return []Diagnostic{src.diag(1, len([]rune(s[:from]))+1, len([]rune(s[from:to])), "", msg, hint)}
	}
	path, _, ok := strings.Cut(s, "=")
	if !ok || path == "" || strings.ContainsAny(s, "\n\r\x00") {
		return fail(0, len(s), "expected key=value", "for example, sweep.points=64")
	}
	if len(keys) > 1 && keys[0] == "reuse" {
		spellReuseAsMapping(root)
	}
	at := root
	from := 0
	for i, k := range keys {
		to := min(from+len(k), len(path))
		if k == "" {
			return fail(from, to, "empty key", "for example, sweep.points=64")
		}
		if at.kind != kindMap {
			return fail(from, to, fmt.Sprintf("%s is %s in the file, not a mapping", strings.Join(keys[:i], "."), at.describe()), "replace the whole value: "+strings.Join(keys[:i], ".")+"={…}")
		}
		key := &node{kind: kindString, src: src, line: 1, col: len([]rune(s[:from])) + 1, text: k}
		if i == len(keys)-1 {
			val, ds := parseSettingValue(src, s, to+1)
			if ds != nil {
				return ds
			}
			if e := at.entry(k); e != nil {
				*e = entry{key, val}
			} else {
				at.entries = append(at.entries, entry{key, val})
			}
			break
		}
		e := at.entry(k)
		if e == nil || e.val.kind == kindNull {
			val := &node{kind: kindMap, src: src, line: 1, col: key.col}
			if e == nil {
				at.entries = append(at.entries, entry{key, val})
			} else {
				e.val = val
			}
			e = at.entry(k)
		}
		at = e.val
		isOfJob := i == 0 || (i == 2 && keys[0] == "steps")
		if isOfJob && k == "warnings" {
			spellWarningsByKind(at)
		}
		from = min(to+1, len(path))
	}
	return nil
}

// splitSettingPath splits the key of a setting at its dots, but for those in the name of a parameter:
// sweep.params.model.depth is the parameter model.depth. A last part such as steps is a key of the
// parameter before it, unless the file has a parameter of the whole name.
func splitSettingPath(root *node, path string) []string {
	if keys := strings.SplitN(path, ".", 3); len(keys) == 3 && keys[0] == "steps" {
		return slices.Concat(keys[:2], splitSettingPath(root.get("steps").get(keys[1]), keys[2]))
	}
	name, ok := strings.CutPrefix(path, "sweep.params.")
	if !ok || slices.Contains(strings.Split(name, "."), "") {
		return strings.Split(path, ".")
	}
	params := root.get("sweep").get("params")
	if dot := strings.LastIndexByte(name, '.'); dot >= 0 && params.entry(name) == nil {
		if owner, key := name[:dot], name[dot+1:]; params.entry(owner) != nil || slices.Contains(fieldKeys(axisFields), key) {
			return []string{"sweep", "params", owner, key}
		}
	}
	return []string{"sweep", "params", name}
}

// parseSettingValue parses what follows the equals sign. The text before it is
// blanked out, not cut off, so that columns stay those of the setting.
func parseSettingValue(src *source, s string, from int) (*node, []Diagnostic) {
	if strings.TrimSpace(s[from:]) == "" {
		n := len([]rune(s))
		return nil, []Diagnostic{src.diag(1, n+1, 1, "", "no value after `=`", `write "" for empty text`)}
	}
	text, ds := normalise(src.name, []byte(s))
	if ds != nil {
		return nil, ds
	}
	pad := strings.Repeat(" ", len([]rune(text[:from])))
	return parseYAML(src, pad+text[from:])
}

// hasManyTasks reports whether a job is an array, a sweep, a map or a
// multi-node job. Only then are braces on the command line placeholders.
func hasManyTasks(root *node) bool {
	return slices.ContainsFunc(root.entries, func(e entry) bool { return slices.Contains([]string{"array", "sweep", "map", "multiNode"}, e.key.text) })
}
