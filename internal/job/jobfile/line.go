// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"cmp"
	"strings"
)

// Line describes a job that was typed as one line, beyond its words and settings.
type Line struct {
	// Program is the script or program that the job is named after, unless a setting names it.
	Program string
	// Shebang makes the only word a script with that first line.
	Shebang string
	// WorksInCopies gives each task its own copy of the project, even on this machine.
	WorksInCopies bool
	// IsReusable has all watched that a job file would watch, so that later jobs can take its results.
	IsReusable bool
	// HasTemporaryRecords says that the table of its map is removed when the command ends.
	HasTemporaryRecords bool
}

// Setting is an override that a flag or an argument stands for.
type Setting struct {
	// Typed is what errors and warnings about it quote: --timeout 5.
	Typed string
	// Key and Value are as in Options.Set, but all after sweep.params is one name.
	Key, Value string
}

// applyTypedSetting is applySettings for one that the user has typed otherwise.
func applyTypedSetting(root *node, setting, typed string) []Diagnostic {
	src := newSource("--set", setting)
	src.typed = cmp.Or(typed, "command")
	path, value, _ := strings.Cut(setting, "=")
	keys := strings.SplitN(path, ".", 3)
	if gpu := root.get("resources").get("gpu"); path == "resources.gpu" && gpu != nil && gpu.kind == kindMap {
		if value != "0" { // the model stays
			gpu.takeKeys("count", "share")
			keys = append(keys, chooseGPUKey(value))
		}
	}
	return applySetting(root, src, setting, keys)
}

func chooseGPUKey(value string) string {
	if isInteger(value, 10) {
		return "count"
	}
	return "share"
}
