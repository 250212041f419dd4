// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"strconv"
	"strings"
)

// loadMeter measures how busy the machine is.
type loadMeter struct {
	busy, all uint64
}

// read returns the CPU utilisation since the last call, in thousandths, and the free memory in bytes. Each
// is 0 if the system does not provide it.
func (m *loadMeter) read() (load uint32, free uint64) {
	stat, _, _ := strings.Cut(systemLimits.read("/proc/stat"), "\n")
	busy, all := parseStat(stat)
	if all > m.all && busy >= m.busy && m.all > 0 {
		load = uint32((busy - m.busy) * 1000 / (all - m.all))
	}
	m.busy, m.all = busy, all
	return load, parseMemAvailable(systemLimits.read("/proc/meminfo"))
}

// parseStat parses the first line of /proc/stat into the busy and total time of all CPUs. It returns zeros
// for any other line.
func parseStat(line string) (busy, all uint64) {
	f := strings.Fields(line)
	if len(f) < 5 || f[0] != "cpu" {
		return 0, 0
	}
	// user nice system idle iowait irq softirq steal; guest time is included in user.
	for i, text := range f[1:min(len(f), 9)] {
		n, err := strconv.ParseUint(text, 10, 64)
		if err != nil {
			return 0, 0
		}
		all += n
		if i != 3 && i != 4 {
			busy += n
		}
	}
	return busy, all
}

// parseMemAvailable returns MemAvailable of /proc/meminfo in bytes; 0: it is missing.
func parseMemAvailable(text string) uint64 {
	for line := range strings.Lines(text) {
		if rest, ok := strings.CutPrefix(line, "MemAvailable:"); ok {
			n, err := strconv.ParseUint(strings.TrimSpace(strings.TrimSuffix(strings.TrimSpace(rest), "kB")), 10, 50)
			if err != nil {
				return 0
			}
			return n << 10
		}
	}
	return 0
}
