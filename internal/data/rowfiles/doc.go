// SPDX-License-Identifier: Apache-2.0

// Package rowfiles carries the files that belong to the rows of a part, such as thumbnails, to the folders of
// ResultTable.file_folders. Package tablefolder keeps their lists, and decides from those which rows can be reused.
//
// A program writes an archive beside its part, at the part's path with [ArchiveSuffix]. Each file is a line of JSON and
// then its bytes. The path is spelled as in the row, and rows count from 0:
//
//	{"row": 0, "path": "thumbs/a.jpg", "size": 5120}
//
// The worker stores the files before it stages the part, so a receipt vouches for both. It always writes those in S3
// itself. If it does not see the table or a local folder, the part goes to the coordinator as one blob, and the other
// files travel inside it ([Attach]):
//
//	the part | the contents of the files that are not in S3 | the list | two sizes and a mark | the part's footer again
//
// That is still a Parquet file with the same rows, so whatever reads a part reads it too. The table's publisher stores
// the files, and cuts the part back to its own bytes ([Detach]). The coordinator has nothing for a single file.
//
// Paths come from a user's program, and maybe from another machine. So whoever writes a file checks first that it is
// below one of the job's folders ([Folders.Locate]). Links that the user has put into such a folder are followed, except
// one in the place of the file itself, which is replaced.
//
// No function deletes a file. Values are not changed after they are made, and so are safe for concurrent use.
package rowfiles
