// SPDX-License-Identifier: Apache-2.0

package calendar

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sort"
	"strings"
	"sync"
	"time"
	_ "time/tzdata" // for machines and images without a zone database

	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

// zones holds a *time.Location by name, which schedules share.
var zones sync.Map

var wordStartRE = lazyregexp.New(`(^|[/_])[a-z]`)

// loadZone finds an IANA zone, also in another letter case. "" is UTC.
func loadZone(name string) (*time.Location, error) {
	if name == "" {
		return time.UTC, nil
	}
	capitalized := wordStartRE.ReplaceAllStringFunc(strings.ToLower(name), strings.ToUpper)
	for _, spelling := range []string{name, capitalized, strings.ToUpper(name)} {
		if cached, ok := zones.Load(spelling); ok {
			return cached.(*time.Location), nil
		}
		// Local and localtime would mean something else on the coordinator.
		if !fs.ValidPath(spelling) || strings.HasPrefix(capitalized, "Local") {
			break
		}
		if zone, err := time.LoadLocation(spelling); err == nil {
			zones.Store(spelling, zone)
			return zone, nil
		}
	}
	return nil, fmt.Errorf("unknown time zone %.60q; write a name such as Asia/Tokyo, America/New_York or UTC", name)
}

// LocalZone returns the IANA name of the zone that this process runs in.
func LocalZone() (string, error) {
	name, set := os.LookupEnv("TZ")
	if !set {
		name = "/etc/localtime"
	}
	name = strings.TrimPrefix(name, ":")
	if filepath.IsAbs(name) {
		name = nameZoneFile(name)
	}
	zone, err := loadZone(name)
	if err != nil {
		return "", fmt.Errorf("the time zone of this machine (%.60s) has no IANA name; set TZ to one, such as Asia/Tokyo", name)
	}
	return zone.String(), nil
}

// nameZoneFile returns the name of the zone in a file such as /etc/localtime, or else its path.
func nameZoneFile(path string) string {
	target, err := filepath.EvalSymlinks(path)
	if errors.Is(err, fs.ErrNotExist) {
		return "UTC"
	}
	if _, below, ok := strings.Cut(target, "/zoneinfo"); ok { // macOS has zoneinfo.default
		_, name, _ := strings.Cut(below, "/")
		return strings.Replace(strings.TrimPrefix(name, "posix/"), "Etc/UTC", "UTC", 1)
	}
	if name, err := os.ReadFile(filepath.Join(filepath.Dir(path), "timezone")); err == nil {
		return strings.TrimSpace(string(name))
	}
	if data, err := os.ReadFile(path); err == nil && strings.HasSuffix(string(data), "\nUTC0\n") {
		return "UTC"
	}
	return path
}

// wallClock turns the times of one day into moments, which time.Date leaves open
// around a change of offset. All its numbers are milliseconds.
type wallClock struct {
	// midnight is when the date begins in UTC.
	midnight int64
	// The offset is before until the moment change, then after. No zone changes twice in four days.
	before, after, change int64
}

func newWallClock(zone *time.Location, day Day) wallClock {
	offsetAt := func(moment int64) int64 {
		_, seconds := time.UnixMilli(moment).In(zone).Zone()
		return int64(seconds) * 1000
	}
	const span = 4 * dayMs
	start := int64(day-1) * dayMs
	w := wallClock{midnight: start + dayMs, before: offsetAt(start), after: offsetAt(start + span), change: start}
	if w.before != w.after {
		w.change += int64(sort.Search(int(span), func(ms int) bool { return offsetAt(start+int64(ms)) != w.before }))
	}
	return w
}

// first returns when the clock first shows c, or jumps over it.
func (w wallClock) first(c Clock) int64 {
	if moment := w.midnight + c.ms() - w.before; moment < w.change {
		return moment
	}
	return max(w.change, w.midnight+c.ms()-w.after)
}

// last differs from first for a time that the clock shows twice.
func (w wallClock) last(c Clock) int64 {
	if moment := w.midnight + c.ms() - w.after; moment >= w.change {
		return moment
	}
	return w.first(c)
}

// read returns what the clock shows at a moment.
func (w wallClock) read(moment int64) Clock {
	offset := w.after
	if moment < w.change {
		offset = w.before
	}
	return Clock(time.Duration(moment+offset-w.midnight) * time.Millisecond)
}

func (w wallClock) skips(c Clock) bool { return w.read(w.first(c)) != c }
