// SPDX-License-Identifier: Apache-2.0

package batchstep

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/volley-batch/volley/internal/job/batchscript"
	"github.com/volley-batch/volley/sharding"
)

// listCommands returns the command of each rank. With --multi-prog, the first word of srun's command names a file of them.
func listCommands(options batchscript.Options, command []string, ranks int) ([][]string, error) {
	if !options.HasAny("--multi-prog") {
		return slices.Repeat([][]string{command}, ranks), nil
	}
	text, err := os.ReadFile(command[0])
	if err != nil {
		return nil, fmt.Errorf("--multi-prog: %w", err)
	}
	commands, err := parseMultiProg(string(text), command[1:], ranks)
	if err != nil {
		return nil, fmt.Errorf("--multi-prog: %s: %w", command[0], err)
	}
	return commands, nil
}

// parseMultiProg reads lines such as `1-3,5 ./worker %t %o`. The first line that names a rank counts, and every command
// ends with args.
func parseMultiProg(text string, args []string, ranks int) ([][]string, error) {
	commands := make([][]string, ranks)
	joined := strings.NewReplacer("\ufeff", "", "\\\r\n", "", "\\\n", "", "\r", "").Replace(text)
	for line := range strings.SplitSeq(joined, "\n") {
		if err := applyMultiProgLine(commands, line, args); err != nil {
			return nil, fmt.Errorf("%.100q: %w", line, err)
		}
	}
	if rank := slices.IndexFunc(commands, func(command []string) bool { return command == nil }); rank >= 0 {
		return nil, fmt.Errorf("no line has a program for rank %d", rank)
	}
	return commands, nil
}

// applyMultiProgLine fills in the ranks of a line. %t is the rank, and %o its position among those of the line.
func applyMultiProgLine(commands [][]string, line string, args []string) error {
	words, err := batchscript.SplitWords(line)
	if err != nil || len(words) == 0 {
		return err
	}
	if len(words) == 1 {
		return errors.New("want ranks such as 1-3, and then a program")
	}
	lastRank := uint64(len(commands) - 1)
	count, indexes, err := sharding.ParseIndexes(strings.Replace(words[0], "*", fmt.Sprint("0-", lastRank), 1))
	if err != nil {
		return err
	}
	if last := sharding.IndexAt(indexes, count-1); last > lastRank {
		return fmt.Errorf("there is no rank %d, since the step has %d", last, len(commands))
	}
	for position := range count {
		rank := sharding.IndexAt(indexes, position)
		if commands[rank] != nil {
			continue
		}
		placeholders := strings.NewReplacer("%t", strconv.FormatUint(rank, 10), "%o", strconv.FormatUint(position, 10))
		for _, word := range words[1:] {
			commands[rank] = append(commands[rank], placeholders.Replace(word))
		}
		commands[rank] = append(commands[rank], args...)
	}
	return nil
}
