// SPDX-License-Identifier: Apache-2.0

package gpuwatch

import (
	"strings"

	"github.com/volley-batch/volley/internal/text/lazyregexp"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

var (
	// cpuSettingRE matches the common ways in which a command or a variable chooses the CPU.
	cpuSettingRE = lazyregexp.New(`(?:^|\s)(CUDA_VISIBLE_DEVICES=['"]?(?:-1)?['"]?|JAX_PLATFORM(?:S|_NAME)=cpu|(?:--)?(?:device|accelerator)[= ]cpu|--no[-_]cuda)(?:[\s;]|$)`)
	// ownDevicesRE matches a job that replaces the variable by which GPUs are hidden.
	ownDevicesRE = lazyregexp.New(`\bCUDA_VISIBLE_DEVICES=`)
)

// settingsOf returns the command and the variables of a job as one text.
func settingsOf(spec *volleyv1.JobSpec) string {
	words := append([]string{spec.GetRun()}, spec.GetCommand()...)
	for _, v := range spec.GetEnv() {
		words = append(words, v.GetName()+"="+v.GetValue())
	}
	return strings.Join(words, " ")
}

// findCPUSetting returns the words with which a job chooses the CPU; empty: none.
func findCPUSetting(spec *volleyv1.JobSpec) string {
	if m := cpuSettingRE.FindStringSubmatch(settingsOf(spec)); m != nil {
		return m[1]
	}
	return ""
}

// hasChosenDevice reports whether a job without `gpu` has said where it computes.
func hasChosenDevice(spec *volleyv1.JobSpec) bool {
	return spec.GetDeclinesGpus() || findCPUSetting(spec) != "" || ownDevicesRE.MatchString(settingsOf(spec))
}

// howToAskForGPU speaks in the terms of the interface that the job came from.
func howToAskForGPU(spec *volleyv1.JobSpec) string {
	switch {
	case spec.GetSbatch() != nil:
		return "add `#SBATCH --gpus=1`, or `export CUDA_VISIBLE_DEVICES=` if the CPU is meant"
	case strings.Contains(spec.GetRun(), ".volley-function/"):
		return "pass gpu=1, or gpu=0 if the CPU is meant"
	}
	return "add `resources: {gpu: 1}` or `--set resources.gpu=1`, with 0 if the CPU is meant"
}
