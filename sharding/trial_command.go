// SPDX-License-Identifier: Apache-2.0

package sharding

import (
	"bytes"
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// HaveSameTemplates reports whether two jobs fill their points into the same command, variables and configuration files.
func HaveSameTemplates(a, b *volleyv1.JobSpec) bool {
	hasSameCommand := a.GetRun() == b.GetRun() && slices.Equal(a.GetCommand(), b.GetCommand())
	others := func(s *volleyv1.JobSpec) []byte {
		return appendConfigFiles(appendEnv(nil, IdentityEnv(s)), s.GetSpace().GetSweep().GetConfigFiles())
	}
	return hasSameCommand && slices.Equal(others(a), others(b))
}

// MayRunSameCommand is false if no points can make the commands of two jobs equal, since they begin differently.
func MayRunSameCommand(a, b *volleyv1.JobSpec) bool {
	// The words before the first that is an option or has a placeholder.
	beginning := func(s *volleyv1.JobSpec) []string {
		words := strings.Fields(s.GetRun() + strings.Join(s.GetCommand(), " "))
		mayDiffer := func(word string) bool { return word[0] == '-' || strings.ContainsAny(word, "{}=") }
		if end := slices.IndexFunc(words, mayDiffer); end >= 0 {
			return words[:end]
		}
		return words
	}
	x := beginning(a)
	y := beginning(b)
	n := min(len(x), len(y))
	return slices.Equal(x[:n], y[:n])
}

// trialCommand is what a job fills its points into: its command or script, its variables, and its configuration files.
type trialCommand struct {
	words []*Template
	run   *Template // nil: it has words
	env   []trialVariable
	// setsKey has the keys of configuration files that its points set.
	setsKey map[configKey]bool
	// ownValues has what its files have at the shared keys, as far as that is known.
	ownValues map[configKey]string
	// isSpelledOut has the parameters, by alias, whose values tasks learn only from their whole text in these templates.
	isSpelledOut map[string]bool
	// options are the names of those that a format such as argparse passes, without dashes.
	options []string
}

// configKey is a key of a configuration file, which is also the written name of its parameter.
type configKey struct{ path, key string }

// sharedSettings are the places that either of two jobs fills with parameters, and where the other may have a constant.
type sharedSettings struct {
	// options is as in trialCommand.
	options []string
	keys    []configKey
}

func newSharedSettings(commands ...*trialCommand) *sharedSettings {
	s := &sharedSettings{}
	for _, c := range commands {
		s.options = append(s.options, c.options...)
		s.keys = slices.AppendSeq(s.keys, maps.Keys(c.setsKey))
	}
	slices.SortFunc(s.keys, func(a, b configKey) int { return cmp.Or(cmp.Compare(a.path, b.path), cmp.Compare(a.key, b.key)) })
	s.keys = slices.Compact(s.keys)
	return s
}

// findOwnValues returns trialCommand.ownValues of a job. It has recorded only those of the keys that it sweeps. Another job
// tells the rest if it had the very same file: with --accept, results are kept in spite of an edit.
func findOwnValues(spec, other *volleyv1.JobSpec) map[configKey]string {
	values := map[configKey]string{}
	for _, teller := range []*volleyv1.JobSpec{other, spec} {
		for _, v := range teller.GetProvenance().GetConfigValues() {
			if teller == spec || haveSameInput(spec, other, v.GetPath()) {
				values[configKey{v.GetPath(), v.GetKey()}] = configText(NumberValue(v.GetText()))
			}
		}
	}
	return values
}

func haveSameInput(a, b *volleyv1.JobSpec, path string) bool {
	digestIn := func(spec *volleyv1.JobSpec) []byte {
		for _, in := range spec.GetInputs() {
			if in.GetPath() == path {
				return in.GetDigest()
			}
		}
		return nil
	}
	digest := digestIn(a)
	return len(digest) > 0 && bytes.Equal(digest, digestIn(b))
}

// configText is equal for the spellings of which the library that reads the file makes one value: 1e-3 and 0.001, but
// not 1, 1.0 and "1", nor the versions 3.1 and 3.10.
func configText(v Value) string {
	canonical := v.Canonical()
	switch {
	case v.kind == KindFloat && canonical.kind == KindInt:
		return canonical.String() + ".0"
	case v.kind == KindString && NumberValue(v.str).isNumber():
		return strconv.Quote(v.str)
	}
	return canonical.String()
}

type trialVariable struct {
	name  string
	value *Template
}

// newTrialCommand takes the names of the job's parameters, which are nil if it has none.
func newTrialCommand(spec *volleyv1.JobSpec, names *paramNameTable) (*trialCommand, error) {
	c := &trialCommand{isSpelledOut: map[string]bool{}, setsKey: map[configKey]bool{}}
	var all []*Template
	parse := func(parser func(string) (*Template, error), text string) (*Template, error) {
		t, err := parser(text)
		all = append(all, t)
		return t, err
	}
	var err error
	if spec.GetRun() != "" {
		c.run, err = parse(ParseRun, spec.GetRun())
		if err != nil {
			return nil, err
		}
	}
	for _, word := range spec.GetCommand() {
		t, err := parse(ParseTemplate, word)
		if err != nil {
			return nil, err
		}
		c.words = append(c.words, t)
	}
	for _, v := range IdentityEnv(spec) {
		t, err := parse(ParseTemplate, v.GetValue())
		if err != nil {
			return nil, err
		}
		c.env = append(c.env, trialVariable{v.GetName(), t})
	}
	slices.SortStableFunc(c.env, func(a, b trialVariable) int { return cmp.Compare(a.name, b.name) })
	if names != nil {
		c.noteParameters(all, names)
		c.noteConfigFiles(spec.GetSpace().GetSweep().GetConfigFiles(), names)
		c.dropParametersSeenElsewhere(spec)
	}
	return c, nil
}

func (c *trialCommand) noteParameters(templates []*Template, names *paramNameTable) {
	for _, t := range templates {
		for _, part := range t.parts {
			_, isParam := names.index[part.name]
			for p, name := range names.list {
				isMeant := name == part.name || (!isParam && part.name == AllParams)
				if !isMeant || part.quote == insideComment {
					continue
				}
				c.isSpelledOut[name] = c.isSpelledOut[name] || part.format == nil || part.format.MakesWords()
				if part.format.MakesWords() && part.format.spec != "words" {
					c.options = append(c.options, strings.TrimLeft(names.written(p), "-"))
				}
			}
		}
	}
}

func (c *trialCommand) noteConfigFiles(files []*volleyv1.ConfigFile, names *paramNameTable) {
	for _, file := range files {
		for p, alias := range names.list {
			if slices.Contains(file.GetParams(), names.written(p)) {
				c.setsKey[configKey{file.GetPath(), names.written(p)}] = true
				c.isSpelledOut[alias] = true
			}
		}
	}
}

// dropParametersSeenElsewhere is for tasks that get their parameters by name too, or in a further template.
func (c *trialCommand) dropParametersSeenElsewhere(spec *volleyv1.JobSpec) {
	if spec.GetSpace().GetSweep().GetWandb() != nil || ReadsOfPrograms(spec).GetParams() {
		clear(c.isSpelledOut)
	}
	others := &volleyv1.JobSpec{Checkpoint: spec.GetCheckpoint(), MultiNode: spec.GetMultiNode()}
	for template := range Templates(others) {
		for _, p := range Placeholders(*template) {
			delete(c.isSpelledOut, p.Name)
		}
	}
}

// ReadsOfPrograms returns JobSpec.place_use together with the variables that the job's own texts name.
func ReadsOfPrograms(spec *volleyv1.JobSpec) *volleyv1.PlaceUse {
	use := proto.CloneOf(cmp.Or(spec.GetPlaceUse(), &volleyv1.PlaceUse{}))
	addText := func(text string) {
		var scan PlaceScanner
		_, _ = scan.Write([]byte(text)) // never fails
		scan.AddTo(use)
	}
	addText(spec.GetRun())
	for template := range Templates(spec) {
		addText(*template)
	}
	return use
}

// fill returns a text that is equal for two points if their tasks get the same command, variables and files. The shared
// options count whatever their order, and whether "=" or a space comes before their value. Placeholders such as {index}
// stay as they are.
func (c *trialCommand) fill(p Point, shared *sharedSettings) (string, error) {
	builtin := func(dst []byte, name string) ([]byte, bool) { return append(dst, "\x00{"+name+"}"...), true }
	var words []string
	for _, t := range c.words {
		var err error
		if words, err = appendFilledWords(words, t, p, builtin); err != nil {
			return "", err
		}
	}
	var text []byte
	if c.run != nil {
		line, err := c.run.AppendPoint(nil, p, builtin)
		if err != nil {
			return "", err
		}
		text = append(text, "\x00run"...)
		words = splitPlainLine(string(line))
	}
	words, given := takeOptions(words, shared.options)
	for _, word := range words {
		text = append(append(text, "\x00w"...), word...)
	}
	for _, option := range given {
		text = append(append(text, "\x00o"...), option...)
	}
	for _, v := range c.env {
		var err error
		if text, err = v.value.AppendPoint(append(text, "\x00e"+v.name+"="...), p, builtin); err != nil {
			return "", err
		}
	}
	for _, key := range shared.keys {
		value, isKnown := c.ownValues[key]
		if v, ok := p.Get(key.key); ok && c.setsKey[key] {
			value = configText(v)
		} else if !isKnown {
			value = "\x00as in the file"
		}
		text = append(text, "\x00c"+key.path+"\x00"+key.key+"="+value...)
	}
	return string(text), nil
}

func appendFilledWords(words []string, t *Template, p Point, builtin Lookup) ([]string, error) {
	if t.IsWords() {
		return t.AppendWords(words, p)
	}
	word, err := t.AppendPoint(nil, p, builtin)
	return append(words, string(word)), err
}

// splitPlainLine returns the words of a script that is one command without quotes or operators, and else the script.
func splitPlainLine(script string) []string {
	line := strings.TrimSpace(script)
	for i := range len(line) {
		if c := line[i]; c != ' ' && c != '=' && !isPlainByte(c) {
			return []string{script}
		}
	}
	return strings.Fields(line)
}

// takeOptions removes the named options from the last words of a command, and returns them sorted, as --NAME=VALUE,
// --NAME or NAME=VALUE. It stops at a word that is neither an option nor its value, such as a script or a subcommand,
// since the options before that may be another program's.
func takeOptions(words, names []string) (rest, taken []string) {
	if len(names) == 0 {
		return words, nil
	}
	end := len(words)
	var others []string
	for end > 1 {
		option := words[end-1 : end]
		before := words[end-2]
		if isOptionName(before) && !strings.HasPrefix(option[0], "--") {
			option = words[end-2 : end]
		} else if !isOptionName(option[0]) && !strings.Contains(option[0], "=") {
			break
		}
		end -= len(option)
		joined := strings.Join(option, "=")
		if slices.Contains(names, nameOfOption(joined)) {
			taken = slices.Insert(taken, 0, joined)
		} else {
			others = slices.Insert(others, 0, option...)
		}
	}
	// Stable, since of two with one name the last counts.
	slices.SortStableFunc(taken, func(a, b string) int { return cmp.Compare(nameOfOption(a), nameOfOption(b)) })
	return slices.Concat(words[:end], others), taken
}

func isOptionName(word string) bool {
	return len(word) > len("--") && strings.HasPrefix(word, "--") && !strings.Contains(word, "=")
}

func nameOfOption(option string) string {
	name, _, _ := strings.Cut(strings.TrimPrefix(option, "--"), "=")
	return strings.TrimPrefix(name, "no-")
}
