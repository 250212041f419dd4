// SPDX-License-Identifier: Apache-2.0

// Package columntype keeps the types of values that travel as JSON, which has no bytes, times, decimals or widths
// of numbers. Whoever writes such JSON also gives a [Type], and an export to Parquet restores the values with it.
//
// In JSON, bytes are base64, dates and times are ISO 8601, a decimal is a number or a text without exponent, and
// floats that are no numbers are the texts NaN, Infinity and -Infinity. A Type is itself sent as JSON:
//
//	{"members":{"taken":{"kind":"timestamp","scale":6},"pixels":{"element":{"kind":"uint","bits":8}}}}
package columntype
