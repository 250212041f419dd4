// SPDX-License-Identifier: Apache-2.0

//go:build !linux || !cgo

package gpu

import (
	"context"
	"errors"
	"fmt"
	"math"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

const (
	mebibyte        = 1 << 20
	smiProcessQuery = "--query-compute-apps=gpu_uuid,pid,used_memory"
)

var (
	errSMILostGPU = errors.New("nvidia-smi cannot reach a GPU")
	smiLostRE     = lazyregexp.New(`GPU is lost|Unable to determine the device handle|No devices were found`)

	smiComputeModes = map[string]uint64{"Default": ModeDefault, "Exclusive_Process": ModeExclusive, "Prohibited": ModeProhibited}
)

// smiFields are the numbers of a reading, by names that old drivers know too.
var smiFields = []struct {
	name  string
	field Field
	// factor converts to the unit of field.
	factor float64
}{
	{"memory.used", MemoryUsed, mebibyte},
	{"memory.free", MemoryFree, mebibyte},
	{"utilization.gpu", Utilization, 10},
	{"utilization.memory", MemoryUtilization, 10},
	{"power.draw", Power, 1000},
	{"power.limit", PowerLimit, 1000},
	{"temperature.gpu", Temperature, 1},
}

func smiReadingQuery() string {
	names := []string{"uuid", "compute_mode"}
	for _, f := range smiFields {
		names = append(names, f.name)
	}
	return "--query-gpu=" + strings.Join(names, ",")
}

// smiCommand runs nvidia-smi, and returns all that it has printed.
type smiCommand func(ctx context.Context, args []string) (string, error)

func runSMI(ctx context.Context, args []string) (string, error) {
	cmd := exec.CommandContext(ctx, SMIName, args...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // Ctrl-C is no failure of the driver
	cmd.WaitDelay = time.Second
	output, err := cmd.CombinedOutput()
	return string(output), err
}

// parseSMIAnswer is for a query whose first field is a UUID, which tells rows from warnings. Only its last field may have commas.
func parseSMIAnswer(query, output string, exit error) (rows []smiRow, _ error) {
	_, list, _ := strings.Cut(query, "=")
	names := strings.Split(list, ",")
	for line := range strings.Lines(output) {
		values := strings.SplitN(line, ",", len(names))
		if len(values) != len(names) || !strings.HasPrefix(line, "GPU-") || smiLostRE.MatchString(line) {
			continue
		}
		row := smiRow{}
		for i, name := range names {
			row[name] = strings.TrimSpace(values[i])
		}
		rows = append(rows, row)
	}
	switch {
	case len(rows) > 0 && hasSMIFinished(exit):
		return rows, nil
	case smiLostRE.MatchString(output):
		return rows, errSMILostGPU
	case exit != nil:
		return rows, fmt.Errorf("nvidia-smi: %.200s (%w)", strings.TrimSpace(output), exit)
	}
	return nil, nil
}

// hasSMIFinished is also true for the status that only warns of a damaged infoROM (nvidia-smi(1), "RETURN VALUE").
func hasSMIFinished(err error) bool {
	const damagedInfoROM = 14
	exit, ok := errors.AsType[*exec.ExitError](err)
	return err == nil || (ok && exit.ExitCode() == damagedInfoROM)
}

// findSMIRow returns nil if the GPU has none.
func findSMIRow(rows []smiRow, uuid string) smiRow {
	for _, row := range rows {
		if row["uuid"] == uuid {
			return row
		}
	}
	return nil
}

// smiRow has the values of one line by the names of their fields.
type smiRow map[string]string

// parseNumber returns a value times factor, or false for one such as [N/A].
func (r smiRow) parseNumber(name string, factor float64) (uint64, bool) {
	value, err := strconv.ParseFloat(r[name], 64)
	if err != nil || value < 0 {
		return 0, false
	}
	return uint64(math.Round(value * factor)), true
}

func (r smiRow) toReading() (reading Reading) {
	for _, f := range smiFields {
		if value, ok := r.parseNumber(f.name, f.factor); ok {
			reading.Set(f.field, value)
		} else if r[f.name] == "[GPU requires reset]" {
			reading.Set(Recovery, 1) // as with NVML
		}
	}
	if mode, ok := smiComputeModes[r["compute_mode"]]; ok {
		reading.Set(ComputeMode, mode)
	}
	return reading
}
