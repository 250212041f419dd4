// SPDX-License-Identifier: Apache-2.0

// Package tablefolder keeps the results of a job as one table in a folder or under an s3:// prefix.
//
//	part-17-00000-ABCDEFGH.parquet               rows; never changed once it is there
//	_volley/part-17-00000-ABCDEFGH.parquet.rows  its receipt: the job's name and Owner, its columns, its digest, a hash of each row
//
// A receipt is written before its part and removed after it.
//
// One rule covers a kill, additions, changes and a late column. A [Writer] first gets all rows that are done. It keeps
// each part that has the right columns and only such rows, discards the other parts, and then writes the rows that are
// missing. So a reader may find too few rows while a job runs, but none twice, and one schema.
//
// Those first rows wait in a temporary file, with about 50 bytes of memory each. Later rows cost none.
//
// # Parts that tasks write
//
//	part-RECORD-ID-CHECKSUM.parquet  a published part: its first record, its id, a checksum of its size and end
//	part-RECORD-18446744….parquet    a merged file, with several parts
//	_volley/staged/JOB-ID.staged     a part on its way there
//	_volley/owner.json               the job's name and Owner
//	_volley/publisher.json           the job that may change the table
//	_volley/FOLDERID.marker          one for each of the last submits, see [HasMarker]
//	_volley/runs/TIME-JOB-N.run      a job that has written the table, as TableRun messages
//	_volley/runs/bundle              copies of small run files and identities, see [RunCache]
//	_volley/records/DIGEST.ids       the identities and keys of the runs' records
//	_volley/aside/….aside            rows that a run has dropped, as Parquet
//	_volley/aside/….NAME.whole       a part of a Writer that a run has dropped, beside its receipt
//	_volley/aside/….NAME.kept        a dropped file that Volley may not delete
//	_volley/digests/ID-TAIL.xxh64    the digest of a part above 16 KiB, from the worker or publisher that has made it
//	_volley/files/ID-TIME.list       the files that belong to a part's rows, and when their job was submitted
//	_volley/files/RANDOM.bundle      copies of small lists, up to 2 MiB
//	_volley/manifest.json            the rows that each file had at the last look, and the index
//
// The coordinator's receipts say which rows belong to the table, and each file says which it has: a part that was
// rewritten notes them in its footer. So [Open] and a [Publisher] find out all from a listing and the footers, whenever
// the last one was killed. The index in the manifest spares them the footer of each file whose entry in the listing is
// as it was: size and ETag, or size, times and inode. If it is missing, damaged or behind, more footers are read.
//
// A file enters the table only by a move, and only when receipts name all its rows. A rewritten part is staged before
// the old file is removed, and moved after that. So each row is always in some file, and in at most one that readers
// find, except while a merged file replaces others. Time and memory grow with the parts and their runs of rows.
//
// The publisher that has started last has the table, and any other stops at its next step. A job never replaces the
// table of a newer job of its cluster. Each kind of writer sets the other's parts aside, if they have the same owner.
// The finished rows of a job that has lost the table stay if the other job only adds.
//
// # The table is the state
//
// A run is a copy of what the coordinator knows of a job: its description, what it was seen to read, and its receipts.
// A receipt counts only while the folder has its rows, so a run is never wrong, however old it is. Rows that no run
// names are of unknown records. Each round of a publisher first takes rows out, then writes the new receipts, and then
// moves parts in (updateTable in publisher.go). A job that ends merges its files, and removes the runs that tell nothing more.
//
// The run of a job that is planned by unit lists its units, which say what the next submit need not read (planUnits in
// units.go). With them, it is a run like any other. While a job with UnitPlan.holds_back_rows lists its source, its
// publisher only stages parts and writes the run (holdBackRows in publisher.go). If the job ends before its listing, a later
// one reuses those parts, but does not keep them beside the table's rows for the same records (heldBackParts in units.go).
//
// A submit pairs its records with those of each run (readHistory in history.go), and the coordinator decides which runs
// count. A job that adds keeps the rows of all records whose keys it does not have (findStayingRows in key_set.go).
// That reads the keys of the whole table, 32 pieces at a time, and holds 8 bytes for each of its own records. Each job that
// adds leaves a run, so their small files are copied into one bundle (updateBundle in run_cache.go). Like the index, it only
// spares requests.
//
// Rows that leave the table become a file of their own, with a new id, so that no two files of a part are ever joined. A later
// run or [Restore] moves that file back. splitExpired in aside.go says for how long it is kept.
//
// # Files that belong to rows
//
// With ResultTable.file_folders, rows name files outside the table (package rowfiles). A path may be written again for
// another row, after an edit or for a changed record. So whoever writes the files of a part first writes their list, with
// the row and a hash of each ([AnnounceFiles], and unpack in file_keeper.go).
//
// A submit leaves a row out of the inventory if one of its files is missing, or if a later job or another row of its job has
// announced other content for that path (findLostRows in file_audit.go). That covers a killed run and an edit that is
// undone, and no file is read. A file that the user has changed thus stays until its record runs again. The exception is
// an object that belongs to a local table. A worker that does not see the table writes it before its list arrives, so an
// object with another size counts as replaced.
//
// A publisher that finishes fails if two rows of the table have different contents for one path. A list goes when its
// part is gone, unless it shows that a file of another part was replaced. The files themselves are never deleted.
//
// Both checks read all lists, and sort 29 bytes for each file in a temporary file (pathSorter in path_sorter.go). A submit
// also asks the file system for each local file, and lists the prefixes in S3. The lists come from bundles, with one
// request for about 100,000 files (updateBundles in list_folder.go).
//
// # Merged files
//
// A merged file has the row groups of several parts, byte for byte, and its footer lists their ids and rows. A scan puts
// these members in the file's place, so receipts, runs and inventories are the same with and without a merge. Older
// programs cannot decode that footer, and so refuse the table. mergeRule in merge_plan.go says which files are merged.
//
// The new file is staged, listed in the manifest and published, and then the old ones are deleted (replaceFiles in
// merger.go). So readers never miss a row, but find some twice if that is killed. The next publisher chooses for each
// part the file that was merged last, and removes the others. If a user has changed one of the two by then, the
// user's version stays, and the other's rows are set aside (listDoubledInChanged in listing.go). The same holds for a file
// that a backup or an editor puts back after a merge, unless it has rows that were dropped since (enterReturnedFiles in
// manifest.go). [Compact] drops no rows, so it leaves all that to the next run.
//
// A member that loses rows is copied out, to a staged file and one that is set aside. The same step as in a merge then
// replaces the merged file by one with the other members. So one changed record rewrites up to 128 MiB.
//
// Only files with the same readers are merged, and what is made from them gets their mode and group (giveTo in access.go).
// If no two parts begin with the same record, only neighbours are merged, which keeps the order of the rows. A job whose
// merge fails ends as it would without one (finishWithoutMerging in publisher.go).
//
// # Files that a user has changed
//
// Volley deletes a file that has been in the table only if its record says that it made that content (mayDelete in
// remover.go). The record is the digest in a Writer's receipt, or that of a task's part. A run reads a whole file for
// that only when it deletes it, or takes a Writer's part out. Until then a task's part is known by its checksum, which
// covers the size and the last 16 KiB. So the rows of a part with another change, or without a digest, are reused and
// copied as they are now, and only the file is kept.
//
// The rows of a changed part may be in any order, so they are never reused, split or rewritten. The file stands for the
// rows that the manifest lists for it, and if it has grown, also for those of the parts that vanished at the same time.
// It stays until one of their records gets new rows (staysInTable in whole_file.go), and is then set aside for good.
//
// A part that a user has removed may return, so its run is kept until its records are replaced (outdateAbsentRows in
// manifest.go).
package tablefolder
