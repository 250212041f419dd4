// SPDX-License-Identifier: Apache-2.0

package pickle

import (
	"math"
	"time"

	"github.com/volley-batch/volley/internal/data/columntype"
)

// moment is a date, a time of day or a timestamp. Without a Kind it is null.
type moment struct {
	time time.Time
	columntype.Scalar
}

// momentOf reads the objects of the module datetime, and the Timestamp of pandas.
func momentOf(o *object) moment {
	packed := string(elementAt[byteString](o.args, 0))
	switch class, _ := o.class.(global); {
	case class == "datetime.date" && len(packed) == 4:
		return moment{unpackDatetime(packed + "\x00\x00\x00\x00\x00\x00"), columntype.Scalar{Kind: columntype.Date}}
	case class == "datetime.time" && len(packed) == 6 && len(o.args) == 1:
		return moment{unpackDatetime("\x00\x01\x01\x01" + packed), columntype.Scalar{Kind: columntype.Time, Scale: 6}}
	case class == "datetime.datetime" && len(packed) == 10:
		clock, zone := unpackDatetime(packed), elementAt[*object](o.args, 1)
		if offset, ok := offsetOfZone(zone, clock, packed[2] >= foldBit); ok {
			return moment{clock.Add(-offset), columntype.Scalar{Kind: columntype.Timestamp, Scale: 6, UTC: zone != nil}}
		}
	case class == "pandas._unpickle_timestamp":
		m := momentOfDatetime64(elementAt[int64](o.args, 0), pandasUnits[elementAt[int64](o.args, 3)])
		m.UTC = elementAt[any](o.args, 2) != nil
		return m
	}
	return moment{}
}

// pandasUnits are by NumPy's numbers. Before version 2, pandas names none.
var pandasUnits = map[int64]string{0: "ns", 7: "s", 8: "ms", 9: "us", 10: "ns"}

// foldBit, in the month or the hour, marks the second of two equal readings of a clock that was set back.
const foldBit = 0x80

func unpackDatetime(b string) time.Time {
	year, micros := int(readUint(b[:2], true)), int(readUint(b[7:], true))
	return time.Date(year, time.Month(b[2]&^foldBit), int(b[3]), int(b[4]&^foldBit), int(b[5]), int(b[6]), 1000*micros, time.UTC)
}

// secondsOfTimedelta takes days, seconds and microseconds.
func secondsOfTimedelta(args tuple) float64 {
	return float64(86400*elementAt[int64](args, 0)+elementAt[int64](args, 1)) + float64(elementAt[int64](args, 2))/1e6
}

// offsetOfZone returns how far a clock in a tzinfo is ahead of UTC.
func offsetOfZone(zone *object, clock time.Time, isFolded bool) (_ time.Duration, ok bool) {
	if zone == nil || zone.class == global("pytz._UTC") {
		return 0, true
	}
	delta := elementAt[*object](zone.args, 0)
	if zone.class == global("datetime.timezone") && delta != nil {
		return time.Duration(secondsOfTimedelta(delta.args)) * time.Second, true
	}
	const maxNameBytes = 64
	name := elementAt[string](zone.args, 0) // of zoneinfo or pytz
	switch {
	case zone.class == global("pytz._p") && len(zone.args) > 1:
		return time.Duration(elementAt[int64](zone.args, 1)) * time.Second, true
	case name == "" || len(name) > maxNameBytes:
		return 0, false
	}
	location, err := time.LoadLocation(name)
	if err != nil {
		return 0, false
	}
	offsetAt := func(shift time.Duration) time.Duration {
		_, seconds := clock.Add(shift).In(location).Zone()
		return time.Duration(seconds) * time.Second
	}
	preferred, other := offsetAt(-24*time.Hour), offsetAt(24*time.Hour)
	if isFolded {
		preferred, other = other, preferred
	}
	if offsetAt(-preferred) != preferred && offsetAt(-other) == other {
		return other, true
	}
	return preferred, true
}

var secondsOfUnits = map[string]int64{"W": 7 * 86400, "D": 86400, "h": 3600, "m": 60, "s": 1}

// momentOfDatetime64 takes a count of NumPy's units since 1970.
func momentOfDatetime64(n int64, unit string) moment {
	m := moment{Scalar: columntype.Scalar{Kind: columntype.Timestamp, Scale: 3}}
	switch unit {
	case "ns":
		m.time, m.Scale = time.Unix(0, n), 9
	case "us":
		m.time, m.Scale = time.UnixMicro(n), 6
	case "ms":
		m.time = time.UnixMilli(n)
	case "h", "m", "s":
		m.time = time.Unix(n*secondsOfUnits[unit], 0)
	case "W", "D":
		m = moment{time.Unix(n*secondsOfUnits[unit], 0), columntype.Scalar{Kind: columntype.Date}}
	default:
		return moment{}
	}
	if n == math.MinInt64 { // NaT
		return moment{}
	}
	return m
}
