// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/volley-batch/volley/sharding"
)

// commandInputs adds the files that command, run and checkpoint.hook name
// literally.
type commandInputs struct {
	*projectDir
	report *report
	inputs *inputSet
}

// addAll adds the files that the job's commands name, and checks the program if
// it is one of them.
func (c *commandInputs) addAll(root *node) {
	c.addWords(listItems(root.get("image").get("entrypoint")), "image.entrypoint", true)
	c.addCommand(root, "")
	for i, g := range listItems(root.get("multiNode").get("groups")) {
		c.addCommand(g, indexPath("multiNode.groups", i))
	}
}

// addCommand handles one mapping with command or run.
func (c *commandInputs) addCommand(root *node, path string) {
	c.addWords(listItems(root.get("command")), keyPath(path, "command"), len(c.container.GetEntrypoint()) == 0)
	c.addShellLine(root.get("run"), keyPath(path, "run"))
	c.addShellLine(root.get("checkpoint").get("hook"), keyPath(path, "checkpoint.hook"))
}

// addWords adds the files that a list of words names. hasProgram says that the first word is the program.
func (c *commandInputs) addWords(words []*node, path string, hasProgram bool) {
	var call []string
	for i, n := range words {
		call = append(call, n.text)
		at, isProgram := indexPath(path, i), i == 0 && hasProgram
		addLateMatches(c, n.text, n, at)
		w, abs, ok := c.pathOf(n.text)
		if !ok || len(c.report.late.placeholdersIn(w)) > 0 {
			continue
		}
		info, err := os.Stat(abs)
		if isProgram && strings.Contains(w, "/") && !c.checkProgram(n, at, w, abs, info, err) {
			continue
		}
		if err != nil || !info.Mode().IsRegular() {
			continue
		}
		c.addNamed(abs, n, at)
	}
	if len(words) > 0 {
		c.addInnerScripts(findScriptsOfCall(call, ""), words[0], path)
	}
}

// addShellLine adds the files that a shell line names.
func (c *commandInputs) addShellLine(n *node, path string) {
	if n == nil {
		return
	}
	c.addScript(n.text, n, path)
	c.addInnerScripts(findScriptsOfScript(n.text), n, path)
}

// addInnerScripts adds the files that the scripts of further shells on the task's machine name.
func (c *commandInputs) addInnerScripts(scripts []innerScript, n *node, path string) {
	for _, script := range withNestedScripts(scripts) {
		if script.quote == "" && script.reader != "ssh" {
			c.addScript(script.text, n, path)
		}
	}
}

func (c *commandInputs) addScript(script string, n *node, path string) {
	for _, w := range shellWords(script) {
		addLateMatches(c, w, n, path)
		w, abs, ok := c.pathOf(w)
		// A bare word (`test`, `data`) matches a file by chance; a path or a
		// name with an extension does so on purpose.
		if !ok || !strings.ContainsAny(w, "/.") {
			continue
		}
		if info, err := os.Stat(abs); err == nil && info.Mode().IsRegular() {
			c.addNamed(abs, n, path)
		}
	}
}

// pathOf returns the path that a word of the command may be, as written and as
// an absolute path: the word itself, or what follows `--option=`.
func (c *commandInputs) pathOf(w string) (text, abs string, ok bool) {
	if strings.HasPrefix(w, "-") {
		_, w, _ = strings.Cut(w, "=")
	}
	if w == "" || strings.HasPrefix(w, "/") || len(w) > 4096 {
		return "", "", false
	}
	if w, ok = literalWord(w); !ok {
		return "", "", false
	}
	return w, filepath.Join(c.base, filepath.FromSlash(w)), true
}

// addNamed adds a file that the command names. A job that runs in place may name any file.
func (c *commandInputs) addNamed(abs string, n *node, path string) {
	// Older clients did not list files outside the project.
	c.inputs.opened = c.inPlace && !dirContains(c.dir, abs) && !dirContains(c.base, abs)
	c.extendTo(abs)
	if c.inputs.addFile(abs, n, path, true); c.inputs.items[abs] != nil {
		c.inputs.items[abs].incidental = false
	}
	c.inputs.opened = false
}

// checkProgram checks that a first word such as ./train is executable.
func (c *commandInputs) checkProgram(n *node, path, w, abs string, info os.FileInfo, err error) bool {
	switch {
	case err != nil && os.IsNotExist(err):
		hint := ""
		if near := sharding.NearestFile(abs, false); near != "" {
			hint = fmt.Sprintf("did you mean %s?", replaceBase(w, near))
		} else {
			hint = imageDirectoryHint(c.container, w)
		}
		c.report.errorf(n, path, hint, "%s: no such file in %s", clip(w, 200), c.base)
	case err != nil:
		c.report.errorf(n, path, "", "%s: %s", clip(w, 200), errorReason(err))
	case info.IsDir():
		c.report.errorf(n, path, "name the program in it", "%s is a directory", clip(w, 200))
	case !info.Mode().IsRegular():
		c.report.errorf(n, path, "", "%s is not a regular file", clip(w, 200))
	case info.Mode().Perm()&0o111 == 0:
		c.report.errorf(n, path, fmt.Sprintf("`chmod +x %s`, or put its interpreter first, such as [python3, %s]", w, w), "%s is not executable", clip(w, 200))
	default:
		return true
	}
	return false
}

// literalWord returns w as the task gets it, or false if that depends on
// parameters or shell variables.
func literalWord(w string) (string, bool) {
	for _, p := range sharding.Placeholders(w) {
		if p.Kind == sharding.PlaceholderVariable {
			return "", false
		}
	}
	text, err := sharding.Expand(w, func(string) (string, bool) { return "", false })
	return text, err == nil
}

// shellWords splits a shell script into words, well enough to find file names
// in it: quotes and operators are understood, expansions are left out, and so
// is the target of `>`, which is an output.
func shellWords(s string) []string {
	var words []string
	var cur strings.Builder
	inWord, expands, output, skip := false, false, false, false
	flush := func() {
		if inWord {
			if !expands && !skip {
				words = append(words, cur.String())
			}
			skip = false
		}
		cur.Reset()
		inWord, expands = false, false
	}
	var quote byte
	for i := 0; i < len(s); i++ {
		b := s[i]
		switch {
		case quote != 0:
			switch {
			case b == quote:
				quote = 0
			case b == '\\' && quote == '"' && i+1 < len(s):
				i++
				cur.WriteByte(s[i])
			case (b == '$' || b == '`') && quote == '"':
				expands = true
			default:
				cur.WriteByte(b)
			}
		case b == '\'' || b == '"':
			quote, inWord = b, true
		case b == '\\' && i+1 < len(s):
			i++
			if s[i] != '\n' {
				inWord = true
				cur.WriteByte(s[i])
			}
		case b == '#' && !inWord:
			for i+1 < len(s) && s[i+1] != '\n' {
				i++
			}
		case strings.IndexByte(" \t\n;|&()<>", b) >= 0:
			flush()
			switch b {
			case '>':
				output = true
			case ' ', '\t', '|', '&': // `>|` and `>&` are still outputs
			default:
				output = false
			}
		case b == '$' || b == '`' || b == '*' || b == '?':
			inWord, expands = true, true
		default:
			inWord = true
			cur.WriteByte(b)
		}
		if inWord && output {
			skip, output = true, false
		}
	}
	flush()
	return words
}
