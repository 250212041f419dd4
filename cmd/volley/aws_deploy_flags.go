// SPDX-License-Identifier: Apache-2.0

package main

import (
	"encoding/json"
	"os"
	"strings"

	"github.com/spf13/pflag"
)

// awsDeployFlags are those of `aws cloudformation deploy`, which volley aws apply takes as well.
type awsDeployFlags struct {
	template  string
	overrides []string
}

func (d *awsDeployFlags) register(f *pflag.FlagSet, stack *string) {
	f.StringVar(stack, "stack-name", "", "")
	f.StringVar(&d.template, "template-file", "", "")
	f.StringArrayVar(&d.overrides, "parameter-overrides", nil, "")
	for _, name := range []string{"stack-name", "template-file", "parameter-overrides"} {
		f.Lookup(name).Hidden = true
	}
}

// splitArguments returns the templates and the NAME=VALUE pairs. --parameter-overrides takes all pairs after it, or a file.
func (d *awsDeployFlags) splitArguments(args []string) (templates, pairs []string, err error) {
	if d.template != "" {
		templates = append(templates, d.template)
	}
	for _, override := range d.overrides {
		more := []string{override}
		if path, isFile := strings.CutPrefix(override, "file://"); isFile {
			if more, err = readParameterFile(path); err != nil {
				return nil, nil, err
			}
		}
		pairs = append(pairs, more...)
	}
	for _, arg := range args {
		if len(d.overrides) > 0 && strings.Contains(arg, "=") {
			pairs = append(pairs, arg)
		} else {
			templates = append(templates, arg)
		}
	}
	return templates, pairs, nil
}

// readParameterFile returns NAME=VALUE pairs. It reads the three forms that the AWS CLI does.
func readParameterFile(path string) (pairs []string, _ error) {
	data, err := os.ReadFile(path)
	if err != nil {
		return nil, usagef("--parameter-overrides: %w", err)
	}
	var (
		texts    []string
		list     []struct{ ParameterKey, ParameterValue *string }
		pipeline struct{ Parameters map[string]string }
	)
	switch {
	case json.Unmarshal(data, &texts) == nil:
		return texts, nil
	case json.Unmarshal(data, &list) == nil:
		for i, p := range list {
			if p.ParameterKey == nil || p.ParameterValue == nil {
				return nil, usagef("%s: entry %d needs ParameterKey and ParameterValue; leave out a parameter that keeps its value", path, i+1)
			}
			pairs = append(pairs, *p.ParameterKey+"="+*p.ParameterValue)
		}
	case json.Unmarshal(data, &pipeline) == nil && pipeline.Parameters != nil:
		for name, value := range pipeline.Parameters {
			pairs = append(pairs, name+"="+value)
		}
	default:
		return nil, usagef(`%s: want JSON such as [{"ParameterKey": "Env", "ParameterValue": "prod"}]`, path)
	}
	return pairs, nil
}
