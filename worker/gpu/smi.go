// SPDX-License-Identifier: Apache-2.0

//go:build !linux || !cgo

package gpu

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"github.com/volley-batch/volley/internal/job/gpulib"
)

// hasNVML says whether this program can ask the NVIDIA driver itself.
const hasNVML = false

// Open finds the GPUs of this machine through nvidia-smi. It returns None, and logs why, if that is missing, fails, or
// does not respond within a minute.
func Open(log *slog.Logger) Source {
	if _, err := exec.LookPath(SMIName); err != nil {
		log.Info("no GPUs: this program was built without NVML, and finds no nvidia-smi")
		return None{}
	}
	return openWithin(openLimit, log, func() Source { return openSMI(runSMI, "/", log) })
}

// smiSource reads devices through nvidia-smi.
type smiSource struct {
	run smiCommand
	// lifetime ends with Close, and so does a call that hangs.
	lifetime    context.Context
	endLifetime context.CancelFunc
	// root is the file system root: "/" except in tests.
	root    string
	devices []Device
	// deviceFiles stay open. Without persistence mode, each call would else start the idle GPUs anew, for seconds.
	deviceFiles []*os.File
}

func openSMI(run smiCommand, root string, log *slog.Logger) Source {
	s := &smiSource{run: run, root: root}
	s.lifetime, s.endLifetime = context.WithCancel(context.Background())
	paths, _ := filepath.Glob(filepath.Join(root, "dev/nvidia[0-9]*")) // the pattern is valid
	for _, path := range paths {
		if f, err := os.Open(path); err == nil {
			s.deviceFiles = append(s.deviceFiles, f)
		}
	}
	if err := s.listDevices(); err != nil {
		log.Warn("no GPUs: this program was built without NVML, and nvidia-smi will not do", "reason", err)
		_ = s.Close() // it cannot fail
		return None{}
	}
	log.Info("found GPUs", "devices", len(s.devices), "through", SMIName)
	return s
}

func (s *smiSource) listDevices() error {
	rows, err := s.runQuery("--query-gpu=uuid,index,pci.bus_id,memory.total,name")
	if len(rows) == 0 {
		return errors.Join(errors.New("it lists no GPU"), err)
	}
	// An older driver refuses a whole query for one of these fields.
	capabilities, _ := s.runQuery("--query-gpu=uuid,compute_cap")
	modes, _ := s.runQuery("--query-gpu=uuid,mig.mode.current")
	overview, _ := s.run(s.lifetime, nil) // no query has the version of CUDA
	for _, row := range rows {
		d := Device{UUID: row["uuid"], Name: row["name"], PCI: row["pci.bus_id"], GPUInstance: -1, ComputeInstance: -1}
		if findSMIRow(modes, d.UUID)["mig.mode.current"] == "Enabled" {
			return fmt.Errorf("GPU %s is in MIG mode", row["index"])
		}
		d.Index, err = strconv.Atoi(row["index"])
		if err != nil {
			return fmt.Errorf("number of %s: %w", d.UUID, err)
		}
		d.CUDA = int(gpulib.FindCUDAInSMI(overview))
		d.NUMA = numaNode(s.root, d.PCI)
		d.Memory, _ = row.parseNumber("memory.total", mebibyte)
		if d.Memory == 0 && d.SharesMemoryWithHost() {
			d.Memory = hostMemory(s.root)
		}
		capability, _ := findSMIRow(capabilities, d.UUID).parseNumber("compute_cap", 10)
		d.Capability = int(capability)
		s.devices = append(s.devices, d)
	}
	return nil
}

// runQuery returns the rows that were printed, also beside an error.
func (s *smiSource) runQuery(query string, options ...string) ([]smiRow, error) {
	output, err := s.run(s.lifetime, append([]string{query, "--format=csv,noheader,nounits"}, options...))
	return parseSMIAnswer(query, output, err)
}

// queryRemaining is query for the GPUs that are not lost. One that is may fail the query for all.
func (s *smiSource) queryRemaining(query string) ([]smiRow, error) {
	if rows, err := s.runQuery(query); !errors.Is(err, errSMILostGPU) {
		return rows, err
	}
	var all []smiRow
	for _, d := range s.devices {
		rows, err := s.runQuery(query, "--id="+d.PCI)
		if err == nil {
			all = append(all, rows...)
		} else if !errors.Is(err, errSMILostGPU) {
			return nil, err
		}
	}
	return all, nil
}

// Name is SMIName.
func (s *smiSource) Name() string { return SMIName }

// Devices are those that were listed at the start.
func (s *smiSource) Devices() []Device { return slices.Clone(s.devices) }

// Read fails if nvidia-smi does, as after an upgrade of the driver's files. Running tasks survive that, so no GPU counts as lost.
func (s *smiSource) Read(into *Sample) error {
	into.Reset(len(s.devices))
	into.At = time.Now()
	readings, err := s.queryRemaining(smiReadingQuery())
	if err != nil {
		return err
	}
	processes, _ := s.queryRemaining(smiProcessQuery) // memory and load still show what others do
	for i, d := range s.devices {
		row := findSMIRow(readings, d.UUID)
		if row == nil {
			into.Readings[i].Lost = true
			continue
		}
		into.Readings[i] = row.toReading()
		for _, process := range processes {
			if pid, err := strconv.Atoi(process["pid"]); err == nil && process["gpu_uuid"] == d.UUID {
				memory, hasMemory := process.parseNumber("used_memory", mebibyte)
				into.Processes = append(into.Processes, Process{Device: i, PID: pid, Memory: memory, HasMemory: hasMemory})
			}
		}
		if _, isKnown := into.Readings[i].Get(MemoryUsed); !isKnown {
			setMemoryFromProcesses(into, i)
		}
	}
	adjustForMPS(s.root, into)
	return nil
}

// Watch emits nothing: nvidia-smi has no query for XIDs.
func (s *smiSource) Watch(ctx context.Context, _ func(Signal)) error {
	<-ctx.Done()
	return nil
}

// Close kills a call that is under way.
func (s *smiSource) Close() error {
	s.endLifetime()
	for _, f := range s.deviceFiles {
		_ = f.Close() // never written
	}
	return nil
}
