// SPDX-License-Identifier: Apache-2.0

package delivery

import (
	"slices"
	"strconv"
	"strings"

	"github.com/volley-batch/volley/internal/text/lazyregexp"
	"github.com/volley-batch/volley/internal/text/shellscript"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// placeholderRE matches what the loader of job files may spell otherwise than the user has.
var placeholderRE = lazyregexp.New(`\{[^{}]*\}|[{}]`)

// LedgerNameOf returns the name for ReadLedger. A map that places its files has a ledger for each command: it is mostly
// named after its program, and the second `ffmpeg` may well read what the first has delivered.
func LedgerNameOf(spec *volleyv1.JobSpec) string {
	if !spec.GetSpace().GetMap().GetPlacesFiles() {
		return spec.GetName()
	}
	// A line keeps its ledger whether or not it stops at a failed command.
	run := strings.Replace(shellscript.WithoutChecksMark(spec.GetRun()), shellscript.Errexit, "", 1)
	command := run + strings.Join(spec.GetCommand(), "\x00")
	return spec.GetName() + "\x00" + placeholderRE.ReplaceAllString(command, "")
}

// TrialsKeyOf is equal for two sweeps with Provenance.by_content that differ only in their names, their samplers and the
// numbers that they search. They share their trials, so what one has delivered is no input of the other. A value such as
// "eval", true or a single 2 may make a later stage, which reads it. The key is empty for all other jobs.
func TrialsKeyOf(spec *volleyv1.JobSpec) string {
	sweep := sharding.SweepAsWritten(spec.GetSpace().GetSweep())
	if sweep == nil || !spec.GetProvenance().GetByContent() || spec.GetStepOf() != nil {
		return ""
	}
	words := sharding.WrittenNames(sweep)
	addValues := func(name string, values []*volleyv1.Value) {
		for _, v := range values {
			value := sharding.ValueOf(v)
			isNumber := value.Kind() == sharding.KindInt || value.Kind() == sharding.KindFloat
			if !isNumber || len(values) == 1 {
				words = append(words, name+"="+value.String())
			}
		}
	}
	for _, p := range sweep.GetParams() {
		addValues(p.GetName(), p.GetChoices().GetValues())
	}
	for _, cell := range sweep.GetTable().GetCells() {
		addValues("", []*volleyv1.Value{cell})
	}
	for _, v := range spec.GetEnv() {
		if !strings.HasPrefix(v.GetName(), "VOLLEY_") { // the loader adds its own later
			words = append(words, v.GetName()+"="+v.GetValue())
		}
	}
	for _, config := range sweep.GetConfigFiles() {
		words = append(words, config.GetPath())
	}
	words = append(words, strconv.Itoa(len(spec.GetDependsOn())))
	slices.Sort(words)
	text := slices.Concat([]string{spec.GetRun()}, spec.GetCommand(), slices.Compact(words))
	return placeholderRE.ReplaceAllString(strings.Join(text, "\x00"), "")
}
