// SPDX-License-Identifier: Apache-2.0

package sbatch

import (
	"cmp"
	"fmt"
	"strings"
)

// LeadingNumber returns 0 for a text such as UNLIMITED.
func LeadingNumber(s string) (n int64) {
	_, _ = fmt.Sscanf(s, "%d", &n)
	return n
}

// ParseMebibytes reads 4G or 4gb. A number alone has defaultUnit, which is one of "bkmgt".
func ParseMebibytes(s, defaultUnit string) int64 {
	unit := cmp.Or(strings.ToLower(strings.TrimLeft(s, "0123456789")), defaultUnit)
	return LeadingNumber(s) << (10 * max(strings.IndexByte("bkmgt", unit[0]), 0)) >> 20
}

// ParseSeconds reads [[HOURS:]MINUTES:]SECONDS.
func ParseSeconds(s string) (seconds int64) {
	for part := range strings.SplitSeq(s, ":") {
		seconds = 60*seconds + LeadingNumber(part)
	}
	return seconds
}

// Option is -x or --name, its value, and the arguments that make it.
type Option struct {
	Name, Value string
	Args        []string
}

// SplitOptions need not know which options take a value, since no other word may stand between them.
func SplitOptions(args []string) (options []Option, err error) {
	for len(args) > 0 {
		if len(args[0]) < 2 || args[0][0] != '-' || args[0] == "--" {
			return nil, fmt.Errorf("%q is no option: the pool writes the job's script", args[0])
		}
		o := Option{args[0][:2], args[0][2:], args[:1]}
		if o.Name == "--" {
			o.Name, o.Value, _ = strings.Cut(args[0], "=")
		}
		if o.Name == args[0] && len(args) > 1 && !strings.HasPrefix(args[1], "-") {
			o.Value, o.Args = args[1], args[:2]
		}
		options, args = append(options, o), args[len(o.Args):]
	}
	return options, nil
}
