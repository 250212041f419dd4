// SPDX-License-Identifier: Apache-2.0

// Package inventory is the format of ResultTable.inventory: which rows the folder of a table has. Package tablefolder
// takes it, and the coordinator, which reads no user's path, plans with it. Both sides also check here which jobs can
// have such a table, and share the arithmetic of receipts ([ReceiptRun]).
//
// It is a version byte and a varint for OtherRows. Then each part has 8 bytes of id, a byte that is 1 if it is
// published, and the length and binary form of its set of rows. No bytes at all are an empty folder.
//
// The receipts of a TableRun are entries of package rows ([ReceiptList]). An entry whose text begins with "+" continues the
// receipt before it: pairs of varints, a first record and a count, name the records that have the next rows of its part.
// So a shuffled record takes about 5 bytes.
package inventory
