// SPDX-License-Identifier: Apache-2.0

//go:build !linux

package doctor

import "time"

// measureSyncs measures nothing on systems without unnamed files, because it would change the
// directory.
func measureSyncs(string) ([]time.Duration, error) { return nil, nil }

// mountOptions knows none here.
func mountOptions(string) []string { return nil }
