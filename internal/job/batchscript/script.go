// SPDX-License-Identifier: Apache-2.0

package batchscript

import (
	"errors"
	"fmt"
	"strings"

	"github.com/volley-batch/volley/internal/text"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

// The values of Script.Scheduler.
const (
	slurm      = ""
	pbs        = "pbs"
	gridEngine = "sge"
	lsf        = "lsf"
)

var (
	// directiveStart has one group for each of schedulers.
	directiveStart = lazyregexp.New(`^(?:(#SBATCH)(?:[\s-]|$)|(#PBS)\s+-|(#BSUB)\s+-|(#\$)\s*-[A-Za-z]\w*(?:\s|$))`)
	// schedulers are in the order in which they win.
	schedulers   = []string{slurm, pbs, lsf, gridEngine}
	hereDocument = lazyregexp.New(`(?:^|[^<])<<-?\s*["'\\]?([A-Za-z_]\w*)`)
	// oddSpaceBeforeOption matches a no-break space or the like, which a script gets when it is copied from a web page.
	oddSpaceBeforeOption = lazyregexp.New(`(?:[^\P{Zs} ] *)+-`)
)

// Script is what the directives of a script say.
type Script struct {
	// Scheduler is "pbs", "sge" or "lsf". It is empty for Slurm, and without directives.
	Scheduler     string
	HasDirectives bool
	Options       Options
	// Untranslated are the directives that do not count, as they were written.
	Untranslated []string
}

// directive is a line such as "#SBATCH -n 4".
type directive struct {
	scheduler string
	// prefix is "#SBATCH", and text all that follows it.
	prefix, text string
	// line counts from 1.
	line int
	// isLate says that its scheduler has stopped reading before it.
	isLate bool
}

// Read reads the directives of one scheduler. Slurm's win over those of others.
func Read(text string) (Script, error) {
	directives := findDirectives(text)
	script := Script{Options: Options{}}
	script.Scheduler, script.HasDirectives = chooseScheduler(directives)
	var counted []directive
	for _, d := range directives {
		switch {
		case d.scheduler != script.Scheduler:
		case d.isLate:
			script.Untranslated = append(script.Untranslated, d.prefix+d.text)
		default:
			counted = append(counted, d)
		}
	}
	if script.Scheduler != slurm {
		return translate(script, counted)
	}
	for _, d := range counted {
		if err := readSlurmDirective(script.Options, d.text); err != nil {
			return Script{}, fmt.Errorf("line %d: %w", d.line, err)
		}
	}
	return script, nil
}

// HasDirectives tells whether a scheduler would find a directive in text, be it valid or not.
func HasDirectives(text string) bool {
	_, found := chooseScheduler(findDirectives(text))
	return found
}

func chooseScheduler(directives []directive) (scheduler string, found bool) {
	for _, scheduler := range schedulers {
		for _, d := range directives {
			if d.scheduler == scheduler && !d.isLate {
				return scheduler, true
			}
		}
	}
	return slurm, false
}

// findDirectives skips here-documents, whose directives belong to a script that this one writes.
func findDirectives(script string) (directives []directive) {
	var number int
	var sawCommand bool
	var documentEnd string
	for line := range strings.Lines(text.Decode(script)) {
		number++
		trimmed := strings.TrimSpace(line)
		switch {
		case documentEnd != "":
			if trimmed == documentEnd {
				documentEnd = ""
			}
		case trimmed == "":
		case trimmed[0] != '#':
			sawCommand = true
			if strings.Contains(line, "<<") {
				if match := hereDocument.FindStringSubmatch(line); match != nil {
					documentEnd = match[1]
				}
			}
		default:
			line = oddSpaceBeforeOption.ReplaceAllString(line, " -")
			for group, prefix := range directiveStart.FindStringSubmatch(line) {
				if group == 0 || prefix == "" {
					continue
				}
				scheduler := schedulers[group-1]
				// Grid Engine alone reads the whole script, but a late comment does not make a script one of its own.
				isReadOn := scheduler == gridEngine && len(directives) > 0 && !directives[len(directives)-1].isLate
				directives = append(directives, directive{scheduler: scheduler, prefix: prefix, text: strings.TrimSpace(line)[len(prefix):], line: number, isLate: sawCommand && !isReadOn})
			}
		}
	}
	return directives
}

func readSlurmDirective(options Options, text string) error {
	words, err := SplitWords(text)
	if err != nil {
		return err
	}
	rest, err := parseInto(options, onlySbatch, words)
	if err != nil || len(rest) == 0 {
		return err
	}
	switch strings.ToLower(rest[0]) {
	case "hetjob", "packjob", ":":
		return errHeterogeneous
	}
	return fmt.Errorf("%q is no option: put a value with spaces in quotes, and # before a comment", rest[0])
}

// SplitWords knows quotes, the backslash, and # as the start of a comment, also in the middle of a word.
func SplitWords(text string) (words []string, err error) {
	var word []byte
	var quote byte
	var isInWord bool
	for i := 0; i < len(text) && (text[i] != '#' || quote != 0); i++ {
		switch c := text[i]; {
		case c == '\\' && i+1 < len(text):
			i++
			word = append(word, text[i])
		case quote != 0 && c == quote:
			quote = 0
		case quote != 0:
			word = append(word, c)
		case c == '"' || c == '\'':
			quote = c
		case c == ' ' || c == '\t':
			if isInWord {
				words = append(words, string(word))
			}
			word = word[:0]
			isInWord = false
			continue
		default:
			word = append(word, c)
		}
		isInWord = true
	}
	if quote != 0 {
		return nil, errors.New("a quote is not closed")
	}
	if isInWord {
		words = append(words, string(word))
	}
	return words, nil
}

// Interpreter returns the program of a first line with #!, and all that follows it as one argument, as Linux does.
// It is nil without such a line. Unlike Linux, it overlooks a byte order mark and a carriage return.
func Interpreter(script string) []string {
	line, _, _ := strings.Cut(text.Decode(script), "\n")
	line, found := strings.CutPrefix(line, "#!")
	line = strings.Trim(line, " \t\r")
	if !found || line == "" {
		return nil
	}
	if end := strings.IndexAny(line, " \t"); end >= 0 {
		return []string{line[:end], strings.TrimLeft(line[end:], " \t")}
	}
	return []string{line}
}
