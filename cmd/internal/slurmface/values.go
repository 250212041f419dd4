// SPDX-License-Identifier: Apache-2.0

package slurmface

import (
	"cmp"
	"fmt"
	"os/user"
	"strings"
	"sync"
	"time"
)

const (
	// null is what Slurm prints for a text that is not set.
	null      = "(null)"
	unknown   = "Unknown"
	unlimited = "UNLIMITED"
	notKnown  = "N/A"

	// headerDateLayout is that of the line above a long listing.
	headerDateLayout = "Mon Jan 02 15:04:05 2006"
)

func orNull(text string) string { return cmp.Or(text, null) }

// formatTime returns ifZero for a time that is not known.
func formatTime(t time.Time, ifZero string) string {
	if t.IsZero() {
		return ifZero
	}
	return t.Format("2006-01-02T15:04:05")
}

// formatDuration returns [D-]HH:MM:SS.
func formatDuration(d time.Duration) string {
	seconds := int64(d / time.Second)
	clock := fmt.Sprintf("%02d:%02d:%02d", seconds/3600%24, seconds/60%60, seconds%60)
	if days := seconds / (24 * 3600); days > 0 {
		return fmt.Sprintf("%d-%s", days, clock)
	}
	return clock
}

// formatShortDuration leaves out the zeros in front, as in 0:04 and 1:00:00.
func formatShortDuration(d time.Duration) string {
	return strings.TrimPrefix(strings.TrimPrefix(formatDuration(d), "00:"), "0")
}

// formatLimit returns ifNone for a limit of 0.
func formatLimit(limit time.Duration, format func(time.Duration) string, ifNone string) string {
	if limit == 0 {
		return ifNone
	}
	return format(limit)
}

// sizeUnits each have 1024 of the one before.
const sizeUnits = "KMGTP"

// formatSize uses one of sizeUnits. With a unit of 0 it takes the largest of which bytes are a number of halves.
func formatSize(bytes int64, unit byte) string {
	if bytes == 0 {
		return "0"
	}
	kibibytes := bytes >> 10
	power := strings.IndexByte(sizeUnits, unit)
	if power < 0 {
		power = 0
		for rest := kibibytes; rest >= 1024 && rest%512 == 0 && power < len(sizeUnits)-1; rest /= 1024 {
			power++
		}
	}
	number := fmt.Sprintf("%.2f", float64(kibibytes)/float64(int64(1)<<(10*power)))
	if kibibytes%(1<<(10*power)) == 0 {
		number = strings.TrimSuffix(number, ".00")
	}
	return number + sizeUnits[power:power+1]
}

func formatGPUs(prefix string, count int, ifNone string) string {
	if count == 0 {
		return ifNone
	}
	return fmt.Sprintf("%sgpu:%d", prefix, count)
}

// account is what this machine knows of a user.
type account struct{ uid, gid, group string }

// accounts has the results of findAccount, since a listing asks for each row.
var accounts sync.Map

// findAccount returns nobody for a user who has no account here.
func findAccount(name string) account {
	known, _ := accounts.Load(name)
	if a, ok := known.(account); ok {
		return a
	}
	a := account{uid: "65534", gid: "65534", group: "nobody"}
	if u, err := user.Lookup(name); err == nil {
		a = account{uid: u.Uid, gid: u.Gid, group: u.Gid}
	}
	if g, err := user.LookupGroupId(a.gid); err == nil {
		a.group = g.Name
	}
	accounts.Store(name, a)
	return a
}
