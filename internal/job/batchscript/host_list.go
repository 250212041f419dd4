// SPDX-License-Identifier: Apache-2.0

package batchscript

import (
	"fmt"
	"math"
	"strings"
)

// maxHosts limits what a short list can be expanded to.
const maxHosts = 1 << 16

// ExpandHostList returns the names in a list such as node[01-03,7],login. Line ends and spaces also separate names.
func ExpandHostList(list string) ([]string, error) {
	var hosts []string
	var isInBrackets bool
	start := 0
	for i, c := range list + "\n" {
		isInBrackets = c == '[' || (isInBrackets && c != ']')
		if !strings.ContainsRune(", \t\r\n", c) || (isInBrackets && i < len(list)) {
			continue
		}
		if start < i {
			names, err := expandHost(list[start:i], maxHosts-len(hosts))
			if err != nil {
				return nil, fmt.Errorf("host list %q: %w", list, err)
			}
			hosts = append(hosts, names...)
		}
		start = i + 1
	}
	return hosts, nil
}

// expandHost returns at most room names for one with any number of brackets.
func expandHost(pattern string, room int) ([]string, error) {
	names := []string{""}
	for pattern != "" {
		text, rest, opens := strings.Cut(pattern, "[")
		ranges, rest, closes := strings.Cut(rest, "]")
		if opens != closes || strings.Contains(text, "]") {
			return nil, fmt.Errorf("the brackets of %q do not match", pattern)
		}
		numbers := []string{""}
		if opens {
			var err error
			if numbers, err = expandNumbers(ranges); err != nil {
				return nil, err
			}
		}
		if len(names)*len(numbers) > room {
			return nil, errTooManyHosts
		}
		var longer []string
		for _, name := range names {
			for _, number := range numbers {
				longer = append(longer, name+text+number)
			}
		}
		names = longer
		pattern = rest
	}
	return names, nil
}

var errTooManyHosts = fmt.Errorf("it has more than %d hosts", maxHosts)

// expandNumbers reads 01-03,7. The start of a range says how many digits its numbers have at least.
func expandNumbers(ranges string) (numbers []string, err error) {
	for item := range strings.SplitSeq(ranges, ",") {
		firstText, lastText, isRange := strings.Cut(item, "-")
		if !isRange {
			lastText = firstText
		}
		first, firstErr := parseNumber(firstText, 0, math.MaxInt64-1)
		last, lastErr := parseNumber(lastText, first, math.MaxInt64-1)
		if firstErr != nil || lastErr != nil {
			return nil, fmt.Errorf("%q is neither a number nor an ascending range", item)
		}
		if last-first >= int64(maxHosts-len(numbers)) {
			return nil, errTooManyHosts
		}
		for n := first; n <= last; n++ {
			numbers = append(numbers, fmt.Sprintf("%0*d", len(firstText), n))
		}
	}
	return numbers, nil
}

// CompressHostList undoes ExpandHostList. It keeps the order, and joins neighbours that differ in their last number.
func CompressHostList(hosts []string) string {
	var items []string
	for len(hosts) > 0 {
		prefix, _ := cutHostNumber(hosts[0])
		var numbers []string
		for _, host := range hosts {
			other, number := cutHostNumber(host)
			if other != prefix || number == "" {
				break
			}
			numbers = append(numbers, number)
		}
		if len(numbers) < 2 {
			items = append(items, hosts[0])
		} else {
			items = append(items, prefix+"["+compressNumbers(numbers)+"]")
		}
		hosts = hosts[max(len(numbers), 1):]
	}
	return strings.Join(items, ",")
}

// cutHostNumber splits off the digits at the end of a name, unless they are too many for a number.
func cutHostNumber(host string) (prefix, number string) {
	prefix = strings.TrimRight(host, "0123456789")
	if _, err := parseNumber(host[len(prefix):], 0, math.MaxInt64-1); err != nil {
		return host, ""
	}
	return prefix, host[len(prefix):]
}

func compressNumbers(numbers []string) string {
	var ranges []string
	for len(numbers) > 0 {
		first, _ := parseNumber(numbers[0], 0, math.MaxInt64) // cutHostNumber has checked it
		count := 1
		for count < len(numbers) && numbers[count] == fmt.Sprintf("%0*d", len(numbers[0]), first+int64(count)) {
			count++
		}
		if count == 1 {
			ranges = append(ranges, numbers[0])
		} else {
			ranges = append(ranges, numbers[0]+"-"+numbers[count-1])
		}
		numbers = numbers[count:]
	}
	return strings.Join(ranges, ",")
}
