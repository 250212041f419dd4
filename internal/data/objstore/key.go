// SPDX-License-Identifier: Apache-2.0

package objstore

import (
	"errors"
	"fmt"
	"strings"
)

const (
	// maxKey leaves room for the prefix of a bucket: S3 takes 1,024 bytes in all.
	maxKey = 900
	// maxElement is what file systems take for one name.
	maxElement = 255
)

// CheckKey validates a key: 1 to 900 bytes of letters, digits and -_.=/, with no element that is empty,
// ".", ".." or longer than 255 bytes. Valid keys are therefore file paths that need no URL escaping and
// cannot leave their directory.
func CheckKey(key string) error {
	if key == "" {
		return errors.New("the key of an object is empty")
	}
	if len(key) > maxKey {
		return fmt.Errorf("the key of an object has %d bytes, more than %d: %.40q…", len(key), maxKey, key)
	}
	if i := strings.IndexFunc(key, func(r rune) bool { return !isKeyChar(r) }); i >= 0 {
		return fmt.Errorf("key %q has a character other than letters, digits and -_.=/ at byte %d", key, i)
	}
	for element := range strings.SplitSeq(key, "/") {
		if element == "" || element == "." || element == ".." {
			return fmt.Errorf("key %q has the element %q", key, element)
		}
		if len(element) > maxElement {
			return fmt.Errorf("key %.40q… has an element of %d bytes, more than %d", key, len(element), maxElement)
		}
	}
	return nil
}

func isKeyChar(r rune) bool {
	return 'a' <= r && r <= 'z' || 'A' <= r && r <= 'Z' || '0' <= r && r <= '9' || strings.ContainsRune("-_.=/", r)
}

// CheckPrefix returns an error if no valid key can begin with the prefix.
func CheckPrefix(prefix string) error {
	// "a/." is the beginning of "a/.b", and the longest key one of itself.
	err := CheckKey(prefix + "x")
	if err == nil || CheckKey(prefix) == nil {
		return nil
	}
	return fmt.Errorf("no key begins with %.40q: %w", prefix, err)
}

// CheckRange validates the arguments of a Get.
func CheckRange(key string, offset int64) error {
	if offset < 0 {
		return fmt.Errorf("get %s: the offset is %d, less than zero", key, offset)
	}
	return CheckKey(key)
}
