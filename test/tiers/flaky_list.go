// SPDX-License-Identifier: Apache-2.0

package main

import (
	_ "embed"
	"fmt"
	"regexp"
	"strings"
)

//go:embed flaky.txt
var flakyList string

var flakyEntry = regexp.MustCompile(`^(\S+) (\w+): +\S`)

// parseFlakyList returns the names of the listed tests by their folder.
func parseFlakyList(text string) (map[string][]string, error) {
	byDir := map[string][]string{}
	for n, line := range strings.Split(text, "\n") {
		if line == "" || strings.HasPrefix(line, "#") {
			continue
		}
		entry := flakyEntry.FindStringSubmatch(line)
		if entry == nil {
			return nil, fmt.Errorf("flaky.txt:%d: %q: want FOLDER TEST: REASON", n+1, line)
		}
		byDir[entry[1]] = append(byDir[entry[1]], entry[2])
	}
	return byDir, nil
}
