// SPDX-License-Identifier: Apache-2.0

package slurmface

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

// parseTestLine splits at spaces, and takes ~ for a space within a word.
func parseTestLine(table []option, text string) (*commandLine, error) {
	args := strings.Fields(text)
	for i := range args {
		args[i] = strings.ReplaceAll(args[i], "~", " ")
	}
	line, err := parseCommandLine(slices.Concat(table, commonOptions), args)
	return &line, err
}

// textOrError lets one table have both results and errors.
func textOrError(text string, err error) string {
	if err != nil {
		return "error: " + err.Error()
	}
	return text
}

func TestLinesOfClients(t *testing.T) {
	for _, tt := range []struct {
		client     string
		table      []option
		args, want string
	}{
		{"Nextflow", squeueOptions, "--noheader -o %i~%t -t all -u ann", "map[format:[%i %t] noheader:[] states:[all] user:[ann]] []"},
		{"batchtools", squeueOptions, "--user=ann --states=R,S --noheader --format=%i -r", "map[array:[] format:[%i] noheader:[] states:[R,S] user:[ann]] []"},
		{"Parsl", sacctOptions, "-X --noheader --format=jobid --job 1,2", "map[allocations:[] format:[jobid] jobs:[1,2] noheader:[]] []"},
		{"submitit", sacctOptions, "--parsable2 -j 1 -j 2", "map[jobs:[1 2] parsable2:[]] []"},
		{"submitit's signal", scancelOptions, "17_3 --signal USR2", "map[signal:[USR2]] [17_3]"},
		{"joined letters", sacctOptions, "-nuann --parsable", "map[noheader:[] parsable:[] user:[ann]] []"},
		{"shortened", squeueOptions, "--state=PD --part gpu", "map[partition:[gpu] states:[PD]] []"},
		{"ambiguous", squeueOptions, "--sta", "error: --sta is ambiguous: it may be --start or --states"},
		{"unknown", squeueOptions, "--iterate=5", "error: the option --iterate is not supported by Volley: --help lists those that are"},
		{"unknown letter", squeueOptions, "-hs", "error: the option -s is not supported by Volley: --help lists those that are"},
		{"no value", squeueOptions, "-j", "error: --jobs needs a value"},
		{"value of a switch", squeueOptions, "--me=x", "error: --me takes no value"},
	} {
		t.Run(tt.client, func(t *testing.T) {
			line, err := parseTestLine(tt.table, tt.args)
			if got := textOrError(fmt.Sprint(line.values, line.words), err); got != tt.want {
				t.Errorf("got  %s\nwant %s", got, tt.want)
			}
		})
	}
}

func TestJobIDs(t *testing.T) {
	for text, want := range map[string]string{
		"17":                "17 all ",
		"17.batch":          "17 all batch",
		"17_*":              "17 all ",
		"17_3.0":            "17 3 0",
		"17_0":              "17 0 ",
		"10162035":          "17 3 ",
		"17_[1-3,7%2]":      "17 1-3,7 ",
		"17_[1-9:2]":        "17 1,3,5,7,9 ",
		"17_[1-100:3]":      "17 1-100:3 ",
		"17_[1-19:3,50,51]": "17 1,4,7,10,13,16,19,50-51 ",
		"train":             "error: Invalid job id: train",
		"17_":               "error: Invalid job id: 17_",
		"17_[3-1]":          "error: Invalid job id: 17_[3-1]",
	} {
		id, err := parseJobID(text)
		indexes := "all"
		if id.indexes != nil {
			indexes = formatIndexes(id.indexes)
		}
		if got := textOrError(id.job+" "+indexes+" "+id.step, err); got != want {
			t.Errorf("%s: got %q, want %q", text, got, want)
		}
	}
	want := []string{"16", "17_[1,3]", "18"}
	if got := splitList("16,17_[1,3] 18"); !slices.Equal(got, want) {
		t.Errorf("a list is split into %q, want %q", got, want)
	}
}
