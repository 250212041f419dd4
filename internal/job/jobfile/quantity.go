// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"errors"
	"fmt"
	"math"
	"math/big"
	"slices"
	"strings"
)

// Units, in the order in which messages list them. A bare M is refused, since
// half of all tools mean 2^20 by it and the other half 10^6.
var (
	sizeUnits       = []string{"B", "kB", "MB", "GB", "TB", "KiB", "MiB", "GiB", "TiB"}
	sizeFactors     = []int64{1, 1e3, 1e6, 1e9, 1e12, 1 << 10, 1 << 20, 1 << 30, 1 << 40}
	timeUnits       = []string{"ms", "s", "m", "h", "d"}
	timeFactors     = []int64{1, 1e3, 60e3, 3600e3, 86400e3}
	maxQuantity     = new(big.Rat).SetInt64(math.MaxInt64)
	errNoUnit       = errors.New("has no unit")
	errNoQuantity   = errors.New("is not a quantity")
	errDecimalComma = errors.New("has a comma")
	errTooLarge     = errors.New("is too large")
	errNegative     = errors.New("must not be negative")
)

// parseQuantity reads one `<decimal><unit>` or, when several is set, a sequence
// of them (`1h30m`), and returns the sum in the smallest unit.
func parseQuantity(s string, units []string, factors []int64, several bool) (*big.Rat, error) {
	if len(s) > 64 {
		return nil, errTooLarge
	}
	if strings.HasPrefix(s, "-") {
		return nil, errNegative
	}
	if strings.Contains(s, ",") {
		return nil, errDecimalComma
	}
	sum := new(big.Rat)
	rest := s
	for first := true; rest != ""; first = false {
		if !first && !several {
			return nil, errNoQuantity
		}
		n := len(rest) - len(strings.TrimLeft(rest, "0123456789."))
		number := rest[:n]
		rest = strings.TrimLeft(rest[n:], " ")
		u := len(rest) - len(strings.TrimLeft(rest, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZµ"))
		unit := rest[:u]
		rest = rest[u:]
		if !isFloat(number) {
			return nil, errNoQuantity
		}
		if unit == "" {
			return nil, errNoUnit
		}
		i := slices.Index(units, unit)
		if i < 0 {
			return nil, unitError{unit}
		}
		v, ok := new(big.Rat).SetString(number)
		if !ok {
			return nil, errNoQuantity
		}
		sum.Add(sum, v.Mul(v, new(big.Rat).SetInt64(factors[i])))
	}
	if s == "" {
		return nil, errNoQuantity
	}
	if sum.Cmp(maxQuantity) > 0 {
		return nil, errTooLarge
	}
	return sum, nil
}

type unitError struct{ unit string }

func (e unitError) Error() string { return fmt.Sprintf("has the unknown unit %q", e.unit) }
