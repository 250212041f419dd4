// SPDX-License-Identifier: Apache-2.0

package batchscript

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

var (
	// errNoTranslation puts an option, or an item in its value, into Script.Untranslated.
	errNoTranslation = errors.New("no translation")

	amount = lazyregexp.New(`^(\d+(?:\.\d*)?)(?:([kmgt])i?)?(b?)$`)
)

// rule translates the value of an option, or of an item in a list of resources.
type rule func(t *translation, value string) error

// foreignOption is a row in the table of another scheduler.
type foreignOption struct {
	// words is the number of words in its value.
	words int
	rule  rule
}

// dialect is the table of another scheduler.
type dialect struct {
	options map[string]foreignOption
	// joinedOption matches an option with its value in one word, such as -n4. It may be nil.
	joinedOption *lazyregexp.Regexp
	// placeholders turns the name of a log into a pattern for ExpandPattern.
	placeholders *strings.Replacer
	// finish settles what depends on several options.
	finish func(t *translation)
}

var dialects = map[string]dialect{pbs: pbsDialect, gridEngine: gridEngineDialect, lsf: lsfDialect}

// translation is a script while its directives are read.
type translation struct {
	Script
	placeholders *strings.Replacer
	// current is the option that is being read, with its prefix: "#PBS -l".
	current string

	// jobMemory and slotMemory are in MiB, for the whole job and for each CPU.
	jobMemory, slotMemory int64
	atOnce                string
	// joinInto is "--output" or "--error" if both streams go to that log.
	joinInto string
	// isTorqueArray says that logs end in -INDEX.
	isTorqueArray bool
	// isOnOneHost says that the slots of LSF are for threads.
	isOnOneHost bool
}

// translate turns the directives of PBS, Grid Engine or LSF into options of sbatch.
func translate(script Script, directives []directive) (Script, error) {
	table := dialects[script.Scheduler]
	t := &translation{Script: script, placeholders: table.placeholders}
	for _, d := range directives {
		words, err := SplitWords(d.text)
		for err == nil && len(words) > 0 {
			words, err = t.translateOption(table, d.prefix, words)
		}
		if err != nil {
			return Script{}, fmt.Errorf("line %d: %w", d.line, err)
		}
	}
	if t.atOnce != "" && t.isArray() {
		indexes, _, _ := strings.Cut(t.Options["--array"], "%")
		t.Options["--array"] = indexes + "%" + t.atOnce
	}
	table.finish(t)
	return t.Script, nil
}

// translateOption reads the option at the start of words.
func (t *translation) translateOption(table dialect, prefix string, words []string) (rest []string, err error) {
	name := words[0]
	o, isKnown := table.options[name]
	var value string
	end := 1 + o.words
	switch {
	case isKnown && end > len(words):
		return nil, fmt.Errorf("%s %s needs a value", prefix, name)
	case isKnown:
		value = strings.Join(words[1:end], " ")
	case table.hasJoinedValue(name):
		value = name[2:]
		name = name[:2]
		o = table.options[name]
	default:
		o.rule = func(*translation, string) error { return errNoTranslation }
		for end < len(words) && !strings.HasPrefix(words[end], "-") {
			end++
		}
	}
	t.current = prefix + " " + name
	written := prefix + " " + joinWords(words[:end])
	err = o.rule(t, value)
	if errors.Is(err, errNoTranslation) {
		t.Untranslated = append(t.Untranslated, written)
	} else if err != nil {
		return nil, fmt.Errorf("%s: %w", written, err)
	}
	return words[end:], nil
}

func (d dialect) hasJoinedValue(word string) bool {
	return d.joinedOption != nil && d.joinedOption.MatchString(word) && d.options[word[:2]].words == 1
}

func joinWords(words []string) string {
	quoted := make([]string, len(words))
	for i, word := range words {
		quoted[i] = word
		if word == "" || strings.ContainsAny(word, " \t") {
			quoted[i] = `"` + word + `"`
		}
	}
	return strings.Join(quoted, " ")
}

func (t *translation) isArray() bool { return t.Options.HasAny("--array") }

// leaveOut names a part of the current option's value as untranslated.
func (t *translation) leaveOut(part string) {
	t.Untranslated = append(t.Untranslated, t.current+" "+joinWords([]string{part}))
}

// translateItems applies rules to items of the form NAME[=VALUE].
func (t *translation) translateItems(rules map[string]rule, items []string) error {
	for _, item := range items {
		name, value, _ := strings.Cut(strings.TrimSpace(item), "=")
		err := errNoTranslation
		if apply, ok := rules[name]; ok {
			err = apply(t, value)
		}
		if errors.Is(err, errNoTranslation) {
			t.leaveOut(item)
		} else if err != nil {
			return err
		}
	}
	return nil
}

// addToList appends to an option whose value is a list with commas.
func (t *translation) addToList(name string, items ...string) {
	t.Options[name] = strings.Join(append(splitList(t.Options[name]), items...), ",")
}

// count returns the number that a rule has checked and stored, or 1.
func (t *translation) count(name string) int64 {
	n, _ := parseCount(t.Options[name])
	return max(n, 1)
}

// setMemory prefers what was asked for a node, then for the job, then for a slot.
func (t *translation) setMemory(nodes int64) {
	switch {
	case t.Options.HasAny("--mem"):
	case t.jobMemory > 0:
		t.Options["--mem"] = fmt.Sprint(divideUp(t.jobMemory, nodes), "M")
	case t.slotMemory > 0:
		t.Options["--mem-per-cpu"] = fmt.Sprint(t.slotMemory, "M")
	}
}

// setLogs fills in the default names, also behind a folder, and joins the logs if the script asks for it.
func (t *translation) setLogs(defaultOutput, defaultError string) {
	for name, file := range map[string]string{"--output": defaultOutput, "--error": defaultError} {
		if path := t.Options[name]; path == "" || strings.HasSuffix(path, "/") {
			t.Options[name] = path + file
		}
	}
	if t.joinInto != "" {
		t.Options["--output"] = t.Options[t.joinInto]
		delete(t.Options, "--error")
	}
}

// The rest of this file has the rules that several schedulers share.

func listOf(rules map[string]rule) rule {
	return func(t *translation, list string) error { return t.translateItems(rules, splitList(list)) }
}

// isDefault is for an option that asks for what happens anyway.
func isDefault(*translation, string) error { return nil }

// oneOf picks a rule by the value.
func oneOf(rules map[string]rule) rule {
	return func(t *translation, value string) error {
		if apply, ok := rules[strings.ToLower(value)]; ok {
			return apply(t, "")
		}
		return errNoTranslation
	}
}

func becomes(name string) rule {
	return func(t *translation, value string) error {
		t.Options[name] = value
		return nil
	}
}

func becomesCount(name string, least int64) rule {
	return func(t *translation, value string) error {
		_, err := parseNumber(value, least, maxCount)
		t.Options[name] = value
		return err
	}
}

// becomesFirst takes the first of a list of NAME[@HOST].
func becomesFirst(name string) rule {
	return func(t *translation, list string) error {
		first, _, _ := strings.Cut(strings.NewReplacer("@", ",", " ", ",").Replace(list), ",")
		if first == "" {
			return errNoTranslation
		}
		t.Options[name] = first
		return nil
	}
}

// becomesLog takes [HOST:]PATH. It ends a path with a slash if that can only be a folder.
func becomesLog(name string) rule {
	return func(t *translation, path string) error {
		if host, rest, found := strings.Cut(path, ":"); found && !strings.Contains(host, "/") && t.Scheduler != lsf {
			path = rest
		}
		path = t.placeholders.Replace(path)
		if needsShell(path) {
			return errNoTranslation
		}
		if last := path[strings.LastIndexByte(path, '/')+1:]; last == "." || last == ".." {
			path += "/"
		}
		t.Options[name] = path
		return nil
	}
}

// needsShell tells whether a path has a part such as $HOME, which no option of sbatch can stand for.
func needsShell(path string) bool { return strings.Contains(path, "$") || strings.HasPrefix(path, "~") }

func becomesPath(name string) rule {
	return func(t *translation, path string) error {
		if needsShell(path) || strings.Contains(path, "%") {
			return errNoTranslation
		}
		t.Options[name] = path
		return nil
	}
}

// newPlaceholders takes pairs of a variable's name and its pattern, and replaces both $NAME and ${NAME}.
func newPlaceholders(literal []string, variables ...string) *strings.Replacer {
	for i := 0; i < len(variables); i += 2 {
		literal = append(literal, "$"+variables[i], variables[i+1], "${"+variables[i]+"}", variables[i+1])
	}
	return strings.NewReplacer(append(literal, "%", "%%")...)
}

func joinsInto(name string) rule {
	return func(t *translation, _ string) error {
		t.joinInto = name
		return nil
	}
}

// setProject gives way to an account, in whichever order the two are written.
func setProject(t *translation, project string) error {
	t.Options["--account"] = cmp.Or(t.Options["--account"], project)
	return nil
}

func setAtOnce(t *translation, limit string) error {
	_, err := parseNumber(limit, 0, maxCount)
	t.atOnce = limit
	return err
}

func setArray(t *translation, indexes string) error {
	_, err := parseArray(indexes)
	t.Options["--array"] = indexes
	return err
}

// addExports always passes on all variables, since they stand in for those of a login on the cluster.
func addExports(t *translation, list string) error {
	t.Options["--export"] = cmp.Or(t.Options["--export"], "ALL")
	t.addToList("--export", splitList(list)...)
	return nil
}

// setWalltime reads [[HOURS:]MINUTES:]SECONDS, in which an empty part is 0. Torque allows days before them.
func setWalltime(t *translation, text string) error {
	if strings.EqualFold(text, "infinity") {
		t.Options["--time"] = "UNLIMITED"
		return nil
	}
	whole, _, _ := strings.Cut(text, ".")
	parts := strings.Split(whole, ":")
	units := []int64{24 * 60 * 60, 60 * 60, 60, 1}
	errFormat := errors.New("want a time such as 1:30:00")
	if whole == "" || len(parts) > len(units) {
		return errFormat
	}
	var seconds int64
	for i, unit := range units[len(units)-len(parts):] {
		n, err := parseNumber(cmp.Or(parts[i], "0"), 0, math.MaxInt32)
		if err != nil {
			return errFormat
		}
		seconds += n * unit
	}
	t.Options["--time"] = fmt.Sprintf("%d:%02d:%02d", seconds/3600, seconds/60%60, seconds%60)
	return nil
}

// parseAmount reads 4gb or 1.5G as MiB, rounded up. A number alone counts units of bareBytes.
func parseAmount(text string, bareBytes float64) (int64, error) {
	match := amount.FindStringSubmatch(strings.ToLower(text))
	if match == nil {
		return 0, errors.New("want an amount of memory such as 4gb")
	}
	number, _ := strconv.ParseFloat(match[1], 64) // infinite if it is too long
	unit := map[string]float64{"": bareBytes, "b": 1, "k": 1 << 10, "m": 1 << 20, "g": 1 << 30, "t": 1 << 40}[cmp.Or(match[2], match[3])]
	mebibytes := math.Ceil(number * unit / (1 << 20))
	if mebibytes > maxMebibytes {
		return 0, errors.New("that is too much memory")
	}
	return int64(mebibytes), nil
}

// raisesJobMemory keeps the largest amount, as raisesSlotMemory does, because scripts give both a need and a limit.
func raisesJobMemory(bareBytes float64) rule {
	return func(t *translation, text string) error {
		mebibytes, err := parseAmount(text, bareBytes)
		t.jobMemory = max(t.jobMemory, mebibytes)
		return err
	}
}

func raisesSlotMemory(bareBytes float64) rule {
	return func(t *translation, text string) error {
		mebibytes, err := parseAmount(text, bareBytes)
		t.slotMemory = max(t.slotMemory, mebibytes)
		return err
	}
}
