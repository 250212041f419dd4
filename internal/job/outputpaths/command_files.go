// SPDX-License-Identifier: Apache-2.0

package outputpaths

import (
	"path"
	"slices"
	"strings"
	"sync"

	"mvdan.cc/sh/v3/syntax"

	"github.com/volley-batch/volley/internal/text/lazyregexp"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// fileUse has a bit for each thing that a command does with a name.
type fileUse uint16

const (
	// passed is an argument of a program that may do anything with it.
	passed fileUse = 1 << iota
	// redirected gets the standard output.
	redirected
	// written is the destination of a known program or option.
	written
	// kept is read or removed, or gets messages.
	kept
	tested
	appended
	// inPossibleFolder is where a copy goes if its destination is a folder.
	inPossibleFolder
	madeAsFolder
	// saved is named like a state from which a program goes on, or belongs to a program that is told to go on.
	saved
)

var (
	extensionRE = lazyregexp.New(`\.\d?[A-Za-z]\w*$`)
	// valueRE matches what stands before a value in one word: --out=, of=.
	valueRE        = lazyregexp.New(`^[-\w.]+=`)
	outputOptionRE = lazyregexp.New(`^(of|--?(out|output)([-_]?(file|path))?)$`)
	inputOptionRE  = lazyregexp.New(`^(if|-i|--?(in|input|config)([-_]?(file|path))?)$`)
	saveRE         = lazyregexp.New(`(?i)(^|[^a-z])(checkpoints?|ckpts?|snapshots?|saves|resume|state|progress)([^a-z]|$)`)
	// resumeOptionRE matches the options with which a program goes on with its output.
	resumeOptionRE = lazyregexp.New(`^(--(continue(-at)?|append(-verify)?|partial)|oflag=append)$`)
	// plainCopyOptionRE matches the options with which cp, mv and install still replace a file of the same name.
	plainCopyOptionRE = lazyregexp.New(`^-[fpv]+$`)
	// bookkeepingRE matches the names of files that programs are made to share.
	bookkeepingRE = lazyregexp.New(`(?i)(^|[^a-z])(logs?|lock|cache|append|db|sqlite3?|duckdb)([^a-z]|$)`)
	shellRE       = lazyregexp.New(`^(.*/)?(ba|da|a|k|mk|z)?sh$`)
	// scriptOptionRE matches the option after which a shell takes its script.
	scriptOptionRE = lazyregexp.New(`^-[a-z]*c$`)
)

// Programs by what they do with their arguments.
var (
	writersOfLastArgument = strings.Fields("cp mv install ffmpeg convert magick sox")
	readers               = strings.Fields("echo printf cat head tail wc grep ls stat diff cmp rm touch flock source .")
	copiers               = strings.Fields("cp mv install")
	// resumeLetters has the short option with which a program goes on with a download.
	resumeLetters = map[string]string{"curl": "C", "wget": "c", "aria2c": "c"}
)

// copyName is a placeholder that only this package knows: the name of the record's file, without its folders.
const copyName = "name_of_copy"

var recordPath = sync.OnceValue(func() *sharding.Template {
	template, _ := sharding.ParseTemplate("{path}") // it is valid
	return template
})

// CommandFile is a word of a job's command that may be the name of a file.
type CommandFile struct {
	template *sharding.Template
	// literal is the word without its placeholders.
	literal       string
	uses          fileUse
	hasTypedCells bool
	// isWrittenByAll: a command that has a placeholder, and follows no condition, writes it anew.
	isWrittenByAll bool
	isBookkeeping  bool
}

// String returns the word as the job has it.
func (f *CommandFile) String() string { return f.template.String() }

// HasPlaceholder reports whether tasks may get different names.
func (f *CommandFile) HasPlaceholder() bool { return len(f.template.Names()) > 0 }

// HasFixedFolder reports whether the word itself has a slash.
func (f *CommandFile) HasFixedFolder() bool { return strings.Contains(f.literal, "/") }

// IsWholeValue reports whether the record has the name, which the command does not build.
func (f *CommandFile) IsWholeValue() bool { return strings.Trim(path.Clean(f.literal), "./") == "" }

// NeedsFolder reports whether the name only counts if its folder exists. Else a copy gets the name of that folder.
func (f *CommandFile) NeedsFolder() bool { return f.uses&inPossibleFolder != 0 }

// MayBeLeftUnfinished reports whether the command may write the file, and nothing says that it goes on with what it finds there.
// One that appends only if the file is missing does not.
func (f *CommandFile) MayBeLeftUnfinished() bool {
	isContinued := f.uses&(appended|redirected|written) == appended && f.uses != appended|tested
	return f.uses != kept && f.uses&saved == 0 && !isContinued
}

// IsOverwritten reports whether the command is known to write the file anew. One that it tests, may write and then passes to a
// program is made once for all tasks.
func (f *CommandFile) IsOverwritten() bool {
	isMadeOnce := f.uses&(kept|tested) != 0 && f.uses&passed != 0 && !f.isWrittenByAll
	return f.uses&(redirected|written) != 0 && f.uses&madeAsFolder == 0 && !isMadeOnce
}

// IsUsedAgain reports whether the command does more with the file than to write it, as it does with a scratch file.
func (f *CommandFile) IsUsedAgain() bool { return f.uses&(passed|kept|tested) != 0 }

// MayBeOutput reports whether only a program knows what it does with the file, and nothing says that tasks share it.
func (f *CommandFile) MayBeOutput() bool { return f.uses&^saved == passed && !f.isBookkeeping }

// Path returns the name for a task, or "" if that is not known or is none of a file. extra is as in Template.AppendPoint.
func (f *CommandFile) Path(point sharding.Point, extra sharding.Lookup) string {
	if f.hasTypedCells {
		point = point.WithTypedCells()
	}
	text, err := f.template.AppendPoint(nil, point, func(dst []byte, name string) ([]byte, bool) {
		if name == copyName {
			source, err := recordPath().AppendPoint(nil, point, nil)
			return append(dst, path.Base(string(source))...), err == nil
		}
		if extra == nil {
			return dst, false
		}
		return extra(dst, name)
	})
	name := string(text)
	if err != nil || strings.Contains(name, "://") || strings.HasSuffix(name, "/") {
		return ""
	}
	if f.uses&redirected == 0 && !strings.Contains(name, "/") && !extensionRE.MatchString(name) {
		return ""
	}
	return name
}

// IsSurelyFile reports whether a result of Path cannot be meant for a folder.
func (f *CommandFile) IsSurelyFile(name string) bool {
	return f.uses&redirected != 0 || extensionRE.MatchString(name)
}

// CommandFiles are the files that the text of a job's command names.
type CommandFiles struct {
	// Files have a placeholder, or are where every task writes something about its own values.
	Files []*CommandFile
	// ChangesDirectory: relative names may start anywhere.
	ChangesDirectory bool
}

// FindCommandFiles reads the command, the shell script and the variables of a job. It leaves out the words that the shell
// puts together, and a script that it cannot parse.
func FindCommandFiles(spec *volleyv1.JobSpec) CommandFiles {
	var r commandReader
	return r.readJob(spec)
}

// GuessCommandFiles is FindCommandFiles for a caller to whom a wrong name does no harm. It also follows `cd` and fills in plain
// variables, as if each command ran once, in the order of the text. getenv has the variables that the job does not set.
func GuessCommandFiles(spec *volleyv1.JobSpec, getenv func(string) string) []*CommandFile {
	r := commandReader{shell: &shellState{workdir: spec.GetWorkdir(), getenv: getenv, variables: map[string]string{}}}
	return r.readJob(spec).Files
}

func (r *commandReader) readJob(spec *volleyv1.JobSpec) CommandFiles {
	format := spec.GetSpace().GetMap().GetFormat()
	isText := format == volleyv1.MapFormat_MAP_FORMAT_CSV || format == volleyv1.MapFormat_MAP_FORMAT_TSV
	r.hasTypedCells = spec.GetHasFormats() && isText
	r.isOverFiles = format == volleyv1.MapFormat_MAP_FORMAT_FILES
	for _, variable := range spec.GetEnv() {
		r.assign(variable.GetName(), r.mask(variable.GetValue()))
	}
	if script, err := sharding.ScriptOf(spec.GetRun()); spec.GetRun() != "" && err == nil && script.Shell {
		r.readScript(r.mask(spec.GetRun()))
	}
	var words []string
	for _, word := range spec.GetCommand() {
		words = append(words, r.mask(word))
	}
	r.isBesideValue = slices.ContainsFunc(words, hasMask)
	r.readCall(words)
	r.found.Files = slices.DeleteFunc(r.found.Files, func(f *CommandFile) bool { return !f.HasPlaceholder() && !f.holdsValuesOfEachTask() })
	return r.found
}

// holdsValuesOfEachTask is for a name without a placeholder.
func (f *CommandFile) holdsValuesOfEachTask() bool {
	return f.isWrittenByAll && f.IsOverwritten() && !f.isBookkeeping
}

// A placeholder is masked by one rune from this range for private use, which a shell takes for a letter.
const (
	firstMask = '\U000F0000'
	lastMask  = '\U000FFFFD'
)

func isMask(r rune) bool { return r >= firstMask && r <= lastMask }

func hasMask(text string) bool { return strings.ContainsFunc(text, isMask) }

// commandReader collects CommandFiles from texts whose placeholders are masked.
type commandReader struct {
	found         CommandFiles
	placeholders  []string // by their masks
	hasTypedCells bool
	isOverFiles   bool
	shell         *shellState // nil: `cd` and variables are not followed
	// hasConditions: the commands from here on may run only for some tasks, or for one at a time.
	hasConditions bool
	// isBesideValue: the current statement has a placeholder.
	isBesideValue bool
}

func (r *commandReader) mask(text string) string {
	var masked strings.Builder
	done := 0
	for _, p := range sharding.Placeholders(text) {
		if p.Kind == sharding.PlaceholderValue {
			masked.WriteString(text[done:p.From])
			masked.WriteRune(firstMask + rune(len(r.placeholders))) //nolint:gosec // a command is short
			r.placeholders = append(r.placeholders, text[p.From:p.To])
			done = p.To
		}
	}
	return masked.String() + text[done:]
}

func (r *commandReader) readScript(script string) {
	file, err := syntax.NewParser().Parse(strings.NewReader(script), "")
	if err != nil {
		return
	}
	defer r.shell.enterSubshell()()
	for _, statement := range file.Stmts {
		r.isBesideValue = hasMask(script[statement.Pos().Offset():statement.End().Offset()])
		syntax.Walk(statement, r.readNode)
	}
}

// readNode reports whether the parts of the node are still to be read.
func (r *commandReader) readNode(node syntax.Node) bool {
	switch n := node.(type) {
	case *syntax.Subshell:
		r.readSubshell(n.Stmts)
		return false
	case *syntax.CmdSubst:
		r.readSubshell(n.Stmts)
		return false
	case *syntax.CallExpr:
		words := make([]string, len(n.Args))
		for i, word := range n.Args {
			words[i] = r.textOf(word)
		}
		r.readCall(words)
	case *syntax.Assign:
		if n.Name != nil && n.Value != nil {
			r.assign(n.Name.Value, r.textOf(n.Value))
		}
	case *syntax.Redirect:
		r.readRedirect(n)
	case *syntax.UnaryTest:
		if word, ok := n.X.(*syntax.Word); ok {
			r.addName("", r.textOf(word), tested)
		}
	case *syntax.IfClause, *syntax.CaseClause, *syntax.TestClause, *syntax.WhileClause:
		r.hasConditions = true
	case *syntax.BinaryCmd:
		r.hasConditions = r.hasConditions || n.Op == syntax.OrStmt
	}
	return true
}

func (r *commandReader) readSubshell(statements []*syntax.Stmt) {
	defer r.shell.enterSubshell()()
	for _, statement := range statements {
		syntax.Walk(statement, r.readNode)
	}
}

func (r *commandReader) assign(name, masked string) {
	r.addName(name, masked, passed)
	r.shell.setVariable(name, masked)
}

func (r *commandReader) readRedirect(n *syntax.Redirect) {
	switch n.Op {
	case syntax.RdrOut, syntax.RdrClob, syntax.RdrAll:
		if n.N == nil || n.N.Value == "1" {
			r.addName("", r.textOf(n.Word), redirected)
		} else {
			r.addName("", r.textOf(n.Word), kept) // messages, or a lock
		}
	case syntax.AppOut, syntax.AppAll:
		r.addName("", r.textOf(n.Word), appended)
	case syntax.RdrIn, syntax.RdrInOut:
		r.addName("", r.textOf(n.Word), kept)
	default:
	}
}

// textOf returns "" for a word that the shell expands to something unknown.
func (r *commandReader) textOf(word *syntax.Word) string {
	var text strings.Builder
	for _, part := range word.Parts {
		switch p := part.(type) {
		case *syntax.Lit:
			if strings.ContainsAny(p.Value, `\*?~`) {
				return ""
			}
			text.WriteString(p.Value)
		case *syntax.SglQuoted:
			text.WriteString(p.Value)
		case *syntax.DblQuoted:
			quoted := r.textOf(&syntax.Word{Parts: p.Parts})
			if quoted == "" {
				return ""
			}
			text.WriteString(quoted)
		case *syntax.ParamExp:
			value := r.shell.expand(p)
			if value == "" {
				return ""
			}
			text.WriteString(value)
		default:
			return ""
		}
	}
	return text.String()
}

// readCall takes a program and its arguments.
func (r *commandReader) readCall(words []string) {
	if len(words) == 0 {
		return
	}
	program := path.Base(words[0])
	r.found.ChangesDirectory = r.found.ChangesDirectory || program == "cd" || program == "pushd"
	r.hasConditions = r.hasConditions || slices.Contains([]string{"test", "[", "grep", "flock"}, program)
	if program == "cd" {
		r.shell.changeDirectory(words[len(words)-1])
		return
	}
	if r.isOverFiles && slices.Contains(copiers, program) {
		r.readCopy(words[1:])
	}
	var resumed fileUse
	if isToldToResume(program, words[1:]) {
		resumed = saved
	}
	for i := 1; i < len(words); i++ {
		option := ""
		if strings.HasPrefix(words[i-1], "-") && !strings.Contains(words[i-1], "=") {
			option = words[i-1]
		}
		if scriptOptionRE.MatchString(option) && slices.ContainsFunc(words[:i], shellRE.MatchString) {
			r.readScript(words[i])
			continue
		}
		name := words[i]
		if prefix := valueRE.FindString(name); prefix != "" {
			option = strings.TrimSuffix(prefix, "=")
			name = name[len(prefix):]
		}
		r.addName(option, name, useOfArgument(words, i, option)|resumed)
	}
}

func isToldToResume(program string, arguments []string) bool {
	for i, word := range arguments {
		hasValue := i+1 < len(arguments) && !strings.HasPrefix(arguments[i+1], "-") // which is then the only save
		if resumeOptionRE.MatchString(word) || (word == "--resume" && !hasValue) {
			return true
		}
		areLetters := strings.HasPrefix(word, "-") && !strings.HasPrefix(word, "--")
		if areLetters && strings.ContainsAny(word, resumeLetters[program]) {
			return true
		}
	}
	return false
}

// readCopy takes the arguments of one of the copiers, and notes the name that the record's file gets in a folder.
func (r *commandReader) readCopy(arguments []string) {
	arguments = slices.DeleteFunc(slices.Clone(arguments), plainCopyOptionRE.MatchString)
	if len(arguments) == 3 && arguments[0] == "-t" && arguments[1] != "" {
		arguments = []string{arguments[2], arguments[1] + "/"}
	}
	if len(arguments) != 2 || arguments[1] == "" {
		return
	}
	source, _ := r.unmask(arguments[0])
	folder := arguments[1]
	if (source != "{file}" && source != "{path}") || extensionRE.MatchString(folder) {
		return
	}
	use := written
	if !strings.HasSuffix(folder, "/") {
		use |= inPossibleFolder
	}
	r.addName("", strings.TrimSuffix(folder, "/")+"/"+r.mask("{"+copyName+"}"), use)
}

func useOfArgument(words []string, i int, option string) fileUse {
	hasOption := func(names ...string) bool {
		return slices.ContainsFunc(words, func(word string) bool { return slices.Contains(names, word) })
	}
	switch program := path.Base(words[0]); {
	case program == "mkdir":
		return madeAsFolder
	case program == "tee" && !hasOption("-a", "--append"):
		return redirected
	case program == "tee":
		return appended
	case program == "test", program == "[":
		return tested
	case slices.Contains(readers, program), inputOptionRE.MatchString(option):
		return kept
	case slices.Contains(writersOfLastArgument, program) && !hasOption("-t"):
		if i == len(words)-1 {
			return written
		}
	case outputOptionRE.MatchString(option) && hasMask(words[i]) && !hasOption("--append", "oflag=append"):
		return written
	}
	return passed
}

// unmask returns a word with its placeholders, and without them.
func (r *commandReader) unmask(masked string) (word, literal string) {
	var whole, rest strings.Builder
	for _, c := range masked {
		if i := int(c - firstMask); isMask(c) && i < len(r.placeholders) {
			whole.WriteString(r.placeholders[i])
		} else {
			whole.WriteRune(c)
			rest.WriteRune(c)
		}
	}
	return whole.String(), rest.String()
}

// addName notes a use of a masked word. label is the option or variable whose value it is; empty: none.
func (r *commandReader) addName(label, masked string, use fileUse) {
	word, literal := r.unmask(r.shell.resolve(masked))
	template, err := sharding.ParseTemplate(word)
	if masked == "" || err != nil || template.CheckWords(false) != nil {
		return
	}
	i := slices.IndexFunc(r.found.Files, func(f *CommandFile) bool { return f.String() == template.String() })
	if i < 0 {
		i = len(r.found.Files)
		r.found.Files = append(r.found.Files, &CommandFile{template: template, literal: literal, hasTypedCells: r.hasTypedCells})
	}
	f := r.found.Files[i]
	description := label + " " + path.Base(path.Dir(f.literal)) + "/" + path.Base(f.literal) // a whole disk may lie below /cache
	if saveRE.MatchString(description) {
		use |= saved
	}
	f.uses |= use
	if use&(redirected|written) != 0 && r.isBesideValue && !r.hasConditions {
		f.isWrittenByAll = true
	}
	f.isBookkeeping = f.isBookkeeping || bookkeepingRE.MatchString(description)
}
