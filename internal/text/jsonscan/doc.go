// SPDX-License-Identifier: Apache-2.0

// Package jsonscan checks JSON and finds its values, without decoding or copying them.
//
// Every record and row of a map comes through here. encoding/json would take longer than all else that is done for
// one, and refuses NaN, Infinity and -Infinity, which Python writes. Apart from these three words, both accept the
// same texts.
package jsonscan
