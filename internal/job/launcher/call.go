// SPDX-License-Identifier: Apache-2.0

package launcher

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// program is a launcher, with its names for the options that place it.
type program struct {
	name                           string
	nodes, nodeRank, address, port string
}

var (
	torchrun   = &program{"torchrun", "nnodes", "node_rank", "master_addr", "master_port"}
	accelerate = &program{"accelerate launch", "num_machines", "machine_rank", "main_process_ip", "main_process_port"}
	deepspeed  = &program{"deepspeed", "num_nodes", "node_rank", "master_addr", "master_port"}

	// programsByWord has the names of commands and of Python's modules.
	programsByWord = map[string]*program{
		"torchrun": torchrun, "torch.distributed.run": torchrun, "torch.distributed.launch": torchrun,
		"accelerate-launch": accelerate, "accelerate.commands.launch": accelerate, "deepspeed": deepspeed,
	}

	// switches are the options that take no value, beside those that begin with "use_" or "no_".
	switches = strings.Fields("standalone m module run_path virtual_local_rank cpu multi_gpu tpu q quiet debug same_network enable_cpu_affinity force_multi")
)

// call is one command that starts a launcher.
type call struct {
	*program
	// options are by name, with underscores and without dashes.
	options map[string]string
	// hasUnknownOptions: a variable stands among them, whose value only the run will show.
	hasUnknownOptions bool
	// dependsOnRank: the script makes the call on some nodes only.
	dependsOnRank bool
	// isOfGroup: other nodes have another command or other variables.
	isOfGroup bool
	// file is the script that has the call; empty: the job's own command.
	file string
}

// parseCall returns nil unless the first word is a launcher.
func parseCall(words []string) *call {
	name := path.Base(words[0])
	if name == "accelerate" && slices.Index(words, "launch") == 1 {
		name = "accelerate-launch"
		words = words[1:]
	}
	if programsByWord[name] == nil {
		return nil
	}
	c := &call{program: programsByWord[name], options: map[string]string{}}
	for i := 1; i < len(words); i++ {
		if !strings.HasPrefix(words[i], "-") { // the training script, whose own options follow
			c.hasUnknownOptions = !isKnown(words[i]) && path.Ext(words[i]) == ""
			break
		}
		option, value, hasValue := strings.Cut(strings.TrimLeft(words[i], "-"), "=")
		option = strings.ReplaceAll(option, "-", "_")
		isValueNext := i+1 < len(words) && !strings.HasPrefix(words[i+1], "-")
		if !hasValue && isValueNext && !isSwitch(option) {
			i++
			value = words[i]
		}
		c.options[option] = value
	}
	return c
}

func isSwitch(option string) bool {
	return slices.Contains(switches, option) || strings.HasPrefix(option, "use_") || strings.HasPrefix(option, "no_")
}

// isKnown is false for a word with a variable or a placeholder.
func isKnown(word string) bool { return !strings.ContainsAny(word, "${") }

func (c *call) hasAny(options ...string) bool {
	return slices.ContainsFunc(options, func(option string) bool {
		_, ok := c.options[option]
		return ok
	})
}

// hasFixed reports whether an option has a value that is the same on all nodes.
func (c *call) hasFixed(option string) bool { return c.hasAny(option) && isKnown(c.options[option]) }

func (c *call) quoteOption(option string) string {
	return strings.TrimSuffix("--"+option+"="+c.options[option], "=")
}

// hasDynamicRendezvous reports whether the nodes get their ranks when they meet.
func (c *call) hasDynamicRendezvous() bool {
	return c.hasAny("rdzv_backend") && c.options["rdzv_backend"] != "static"
}

// placesItself reports whether the call says all that is needed to find the other nodes.
func (c *call) placesItself() bool {
	hasRank := c.hasAny(c.nodeRank) || c.hasDynamicRendezvous()
	return c.hasAny(c.nodes) && hasRank && c.hasAny(c.address, "rdzv_endpoint")
}

// addConfig adds the settings of a configuration file of accelerate, which give way to options.
func (c *call) addConfig(text string) {
	var config map[string]any
	if yaml.Unmarshal([]byte(text), &config) != nil {
		return // accelerate will say what is wrong
	}
	keys := []string{"num_processes", "rdzv_backend"}
	// Every file for one machine has the other keys, and accelerate then leaves them to torchrun's defaults.
	if machines, _ := config[c.nodes].(int); machines > 1 {
		keys = append(keys, c.nodes, c.nodeRank, c.address)
	}
	for _, key := range keys {
		if config[key] != nil && !c.hasAny(key) {
			c.options[key] = fmt.Sprint(config[key])
		}
	}
}
