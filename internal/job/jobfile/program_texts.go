// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"path"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/job/project"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// Warnings search files of up to maxSearchedFile bytes, and maxSearchedBytes in all.
const (
	maxSearchedFile  = 1 << 20
	maxSearchedBytes = 8 << 20
)

// programText is the command of a job, or a file with its code or configuration, without lines that are comments.
type programText struct {
	name, text string
	isShell    bool
}

// isScript reports whether the text consists of commands.
func (t programText) isScript() bool { return t.isShell || t.name == commandText }

// commandText is the name of the programText with the job's command.
const commandText = "the command"

// readProgramTexts returns the command first.
func readProgramTexts(files cachedFiles, spec *volleyv1.JobSpec, inputs []*inputItem) []programText {
	commands := []string{spec.GetRun() + strings.Join(spec.GetCommand(), " ")}
	for _, g := range spec.GetMultiNode().GetGroups() {
		commands = append(commands, g.GetRun()+strings.Join(g.GetCommand(), " "))
	}
	command := strings.Join(commands, "\n")
	script, err := sharding.ScriptOf(spec.GetRun())
	texts := []programText{{commandText, withoutCommentLines(command), err == nil && script.Shell}}
	left := int64(maxSearchedBytes)
	for _, it := range inputs {
		ext := path.Ext(it.name)
		isSearched := ext != "" && project.IsProgram(it.abs, 0) || ext == ".yaml" || ext == ".yml" || strings.Contains(command, it.name) && ext == ""
		if !isSearched || it.input.GetRole() == volleyv1.InputRole_INPUT_ROLE_EXTRA || it.size > min(left, maxSearchedFile) {
			continue
		}
		left -= it.size
		text := files.text(it.abs)
		texts = append(texts, programText{it.label(), withoutCommentLines(text), slices.Contains(shellExtensions, ext) || shellShebangRE.MatchString(text)})
	}
	return texts
}

func withoutCommentLines(text string) string {
	var kept strings.Builder
	kept.Grow(len(text))
	for line := range strings.Lines(text) {
		if !strings.HasPrefix(strings.TrimSpace(line), "#") {
			kept.WriteString(line)
		}
	}
	return kept.String()
}
