// SPDX-License-Identifier: Apache-2.0

// Package flattable reads tables of FlatBuffers without generated code, for the schema that Arrow keeps in a
// Parquet file. Like the library, it panics on damaged input: callers recover.
package flattable
