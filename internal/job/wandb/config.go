// SPDX-License-Identifier: Apache-2.0

package wandb

import (
	"fmt"
	"slices"
	"strings"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

const (
	// ConfigVariable names the file with Config.YAML. Its values win over those that a program gives to wandb.init.
	ConfigVariable = "WANDB_SWEEP_PARAM_PATH"
	// JSONFileMacro stands for the path of a file with Config.JSON.
	JSONFileMacro = "${args_json_file}"

	jsonMacro     = "${args_json}"
	flagsMacro    = "${args_no_boolean_flags}"
	noEqualsMacro = "${args_no_equals}"
)

// namePrefixes has the macros that make words of each parameter, and what they put before its name.
var namePrefixes = map[string]string{
	"${args}": "--", flagsMacro: "--", noEqualsMacro: "--", "${args_no_hyphens}": "", "${args_append_hydra}": "+", "${args_override_hydra}": "++",
}

// IsArgsMacro reports whether a word of a command stands for the parameters.
func IsArgsMacro(word string) bool {
	_, ok := namePrefixes[word]
	return ok || word == jsonMacro || word == JSONFileMacro
}

// Config is a point with its nested parameters as objects.
type Config struct{ root *value }

// NewConfig returns the config of one task.
func NewConfig(agent *volleyv1.WandbAgent, point sharding.Point) Config {
	root, groups := &value{token: objectStart}, map[string]*value{}
	for name, v := range point.AllWritten() {
		parent, start := root, 0
		for i, c := range name {
			if c != '.' || !slices.Contains(agent.GetGroups(), name[:i]) {
				continue
			}
			if groups[name[:i]] == nil {
				groups[name[:i]] = &value{name: name[start:i], token: objectStart}
				parent.items = append(parent.items, groups[name[:i]])
			}
			parent, start = groups[name[:i]], i+1
		}
		parent.items = append(parent.items, parseValue(name[start:], v.AppendJSON(nil)))
	}
	return Config{root}
}

// JSON is the config as one object.
func (c Config) JSON() string { return c.root.format(jsonScalar) }

// YAML is the file for ConfigVariable.
func (c Config) YAML() string {
	var b strings.Builder
	b.WriteString("wandb_version: 1\n")
	for _, param := range c.root.items {
		fmt.Fprintf(&b, "%s: {value: %s}\n", yamlScalar(param.name), param.format(yamlScalar))
	}
	return b.String()
}

// ExpandMacros returns a command with the parameters in place of each word for which IsArgsMacro holds.
func (c Config) ExpandMacros(command []string, jsonPath string) (words []string) {
	for _, word := range command {
		switch {
		case word == jsonMacro:
			words = append(words, c.JSON())
		case word == JSONFileMacro:
			words = append(words, jsonPath)
		case IsArgsMacro(word):
			for _, param := range c.root.items {
				words = appendParam(words, word, param)
			}
		default:
			words = append(words, word)
		}
	}
	return words
}

func appendParam(words []string, macro string, param *value) []string {
	name := namePrefixes[macro] + param.name
	switch isSet, isBool := param.token.(bool); {
	case macro == noEqualsMacro:
		return append(words, name, param.pythonStr())
	case macro != flagsMacro || !isBool:
		return append(words, name+"="+param.pythonStr())
	case isSet:
		return append(words, name)
	}
	return words
}
