// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bytes"
	_ "embed"
	"encoding/json"
	"fmt"
	"os/exec"
)

//go:embed python_rules.py
var pythonRules string

// checkPython returns the findings of each source. One interpreter checks them all.
func checkPython(sources []string) ([][]finding, error) {
	if len(sources) == 0 {
		return nil, nil
	}
	input, err := json.Marshal(sources)
	if err != nil {
		return nil, err
	}
	python := exec.Command("python3", "-I", "-c", pythonRules)
	python.Stdin = bytes.NewReader(input)
	printed, err := output(python)
	if err != nil {
		return nil, err
	}
	var findings [][]finding
	if err := json.Unmarshal([]byte(printed), &findings); err != nil {
		return nil, fmt.Errorf("read the findings of python3: %w", err)
	}
	return findings, nil
}
