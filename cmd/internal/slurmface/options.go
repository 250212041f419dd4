// SPDX-License-Identifier: Apache-2.0

package slurmface

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

// option is one of a command's table. Its first name is the one under which it is kept.
type option struct {
	// letter is 0 if there is no short form.
	letter byte
	// names are the long forms without their dashes, separated by spaces.
	names string
	// value names the value in the help. It is empty for a switch.
	value string
	// help is empty for an option that is accepted, and changes nothing.
	help string
}

func (o option) name() string { return strings.Fields(o.names)[0] }

// commonOptions are those of all commands that have a table.
var commonOptions = []option{
	{0, "help usage", "", "print this text"},
	{'V', "version", "", "print the release of Slurm whose output this follows"},
	{'M', "clusters cluster", "NAMES", ""},
	{0, "local", "", ""},
}

// commandLine is the result of parseCommandLine.
type commandLine struct {
	// values has all values of each option that was given, by its name.
	values map[string][]string
	// words are the arguments that are no options.
	words []string
}

// parseCommandLine reads args as getopt_long does: options may follow other words, and long ones may be shortened.
func parseCommandLine(table []option, args []string) (commandLine, error) {
	line := commandLine{values: map[string][]string{}}
	for len(args) > 0 {
		word := args[0]
		args = args[1:]
		var err error
		switch {
		case word == "--":
			line.words = append(line.words, args...)
			return line, nil
		case len(word) < 2 || word[0] != '-':
			line.words = append(line.words, word)
		case word[1] == '-':
			args, err = line.addLong(table, word[2:], args)
		default:
			args, err = line.addLetters(table, word[1:], args)
		}
		if err != nil {
			return line, err
		}
	}
	return line, nil
}

func (l *commandLine) addLong(table []option, word string, next []string) (rest []string, err error) {
	name, value, hasValue := strings.Cut(word, "=")
	o, err := findLongOption(table, name)
	if err != nil {
		return nil, err
	}
	if hasValue && o.value == "" {
		return nil, fmt.Errorf("--%s takes no value", o.name())
	}
	return l.add(o, value, hasValue, next)
}

func (l *commandLine) addLetters(table []option, letters string, next []string) (rest []string, err error) {
	for i, letter := range letters {
		at := slices.IndexFunc(table, func(o option) bool { return rune(o.letter) == letter })
		if at < 0 {
			return nil, refuseOption("-" + string(letter))
		}
		o := table[at]
		if o.value != "" {
			return l.add(o, letters[i+1:], i+1 < len(letters), next)
		}
		l.values[o.name()] = []string{""}
	}
	return next, nil
}

// add takes the value from next if the option needs one, and none was joined to it.
func (l *commandLine) add(o option, value string, hasValue bool, next []string) (rest []string, err error) {
	if o.value != "" && !hasValue {
		if len(next) == 0 {
			return nil, fmt.Errorf("--%s needs a value", o.name())
		}
		value = next[0]
		next = next[1:]
	}
	l.values[o.name()] = append(l.values[o.name()], value)
	return next, nil
}

func (l *commandLine) has(name string) bool { return len(l.values[name]) > 0 }

// last returns the last value of an option, or is empty.
func (l *commandLine) last(name string) string {
	if values := l.values[name]; len(values) > 0 {
		return values[len(values)-1]
	}
	return ""
}

// list returns the items of all values of an option.
func (l *commandLine) list(name string) []string { return splitList(strings.Join(l.values[name], ",")) }

// refuseWords is for a command that takes only options.
func (l *commandLine) refuseWords() error {
	if len(l.words) > 0 {
		return fmt.Errorf("%q is no option", l.words[0])
	}
	return nil
}

func findLongOption(table []option, name string) (option, error) {
	var matching []option
	for _, o := range table {
		names := strings.Fields(o.names)
		if slices.Contains(names, name) {
			return o, nil
		}
		if slices.ContainsFunc(names, func(full string) bool { return strings.HasPrefix(full, name) }) {
			matching = append(matching, o)
		}
	}
	switch len(matching) {
	case 0:
		return option{}, refuseOption("--" + name)
	case 1:
		return matching[0], nil
	}
	return option{}, fmt.Errorf("--%s is ambiguous: it may be --%s or --%s", name, matching[0].name(), matching[1].name())
}

func refuseOption(name string) error {
	return fmt.Errorf("the option %s is not supported by Volley: --help lists those that are", name)
}

// splitList splits at commas and spaces, but not inside brackets, as in "16,17_[1,3]".
func splitList(text string) []string { return listItem.FindAllString(text, -1) }

var listItem = lazyregexp.New(`(\[[^]]*]|[^,\s])+`)

// formatHelp returns the text of --help. usage is its first paragraphs.
func formatHelp(usage string, table []option) string {
	var text strings.Builder
	text.WriteString(usage + "\n\n")
	for _, o := range table {
		if o.help == "" {
			continue
		}
		short := "   "
		if o.letter != 0 {
			short = "-" + string(o.letter) + ","
		}
		fmt.Fprintf(&text, "  %s %-22s %s\n", short, strings.TrimSuffix("--"+o.name()+"="+o.value, "="), o.help)
	}
	return text.String()
}

// withOptions returns a command that parses its arguments, and answers --help and --version, before it calls run.
func withOptions(usage string, own []option, run func(context.Context, *Face, *commandLine) error) func(context.Context, *Face, []string) error {
	return func(ctx context.Context, f *Face, args []string) error {
		table := slices.Concat(own, commonOptions)
		line, err := parseCommandLine(table, args)
		switch {
		case err != nil:
		case line.has("help"):
			_, err = io.WriteString(f.Out, formatHelp(usage, table))
		case line.has("version"):
			_, err = fmt.Fprintln(f.Out, versionLine)
		default:
			err = run(ctx, f, &line)
		}
		return err
	}
}
