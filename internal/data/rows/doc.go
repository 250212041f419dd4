// SPDX-License-Identifier: Apache-2.0

// Package rows is the format in which the result rows and errors of a map's records travel from workers to
// the coordinator, and are stored there.
//
// It is a sequence of entries without a header, so that two sequences can be joined. An entry is two varints and
// a text: the record's number in the data set; the length of the text times two, plus one for an error; and the
// row, a JSON object, or the error's message. Of several entries for one record the last counts.
//
// Where tasks write the table themselves, a [Receipt] stands in place of the row: the byte 0x1d, 8 bytes of the part's
// id, three varints and perhaps a digest. One entry then covers a run of records.
package rows
