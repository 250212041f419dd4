// SPDX-License-Identifier: Apache-2.0

package litter

import "strings"

// PackageName stands, in the list of an environment's packages, for the litter there that no package has brought.
const PackageName = "(litter)"

// Is reports whether the name of a file or folder is that of litter. It also knows a glob that asks for litter, such as *~.
func Is(name string) bool {
	if hasKnownName(name) || hasKnownAffix(name) {
		return true
	}
	return isSwapFile(name) || isAutosaveFile(name) || IsDeletedOnNFS(name)
}

// IsIn reports whether a path with forward slashes leads to litter, or into a folder that is litter.
func IsIn(path string) bool {
	for name := range strings.SplitSeq(path, "/") {
		if Is(name) {
			return true
		}
	}
	return false
}

func hasKnownName(name string) bool {
	switch name {
	case ".DS_Store", ".localized", "Icon\r", ".apdisk", ".VolumeIcon.icns", "__MACOSX", ".AppleDouble", // macOS
		".Spotlight-V100", ".fseventsd", ".Trashes", ".TemporaryItems", ".DocumentRevisions-V100",
		"Thumbs.db", "thumbs.db", "ehthumbs.db", "desktop.ini", "Desktop.ini", "$RECYCLE.BIN", "System Volume Information", // Windows
		".directory", ".Trash", "@eaDir", // KDE, freedesktop.org and Synology
		".ipynb_checkpoints", ".virtual_documents", ".jupyter_ystore.db", ".idea", ".vscode": // Jupyter and IDEs
		return true
	}
	return false
}

var (
	prefixes = []string{
		"._",              // macOS, on file systems without extended attributes
		".#",              // a lock of Emacs
		".~",              // a lock of LibreOffice, or a notebook that Jupyter is saving
		"~$",              // a lock of Microsoft Office
		".Trash-",         // with the number of a user
		".goutputstream-", // a file that GNOME is saving
		".fuse_hidden",    // deleted while it is open
		".smbdelete",
	}
	suffixes = []string{
		"~",                // a backup of Vim, Emacs and others
		":Zone.Identifier", // a download of Windows, seen from WSL
		".kate-swp",
		"___jb_tmp___", // a file that an IDE of JetBrains is saving
		"___jb_old___",
	}
)

func hasKnownAffix(name string) bool {
	if name == "" || name == "~" { // the latter is a home folder
		return false
	}
	for _, prefix := range prefixes {
		if name[0] == prefix[0] && strings.HasPrefix(name, prefix) {
			return true
		}
	}
	for _, suffix := range suffixes {
		if name[len(name)-1] == suffix[len(suffix)-1] && strings.HasSuffix(name, suffix) {
			return true
		}
	}
	return false
}

// isSwapFile is true for .train.py.swp, and for .swo, .swn and so on, which Vim takes next. Some data formats have
// such an ending too, but their files are not hidden.
func isSwapFile(name string) bool {
	if !strings.HasPrefix(name, ".") {
		return false
	}
	last, ok := strings.CutPrefix(name[strings.LastIndexByte(name, '.'):], ".sw")
	return ok && len(last) == 1 && strings.Contains("abcdefghijklmnopx", last)
}

// isAutosaveFile is true for #train.py# of Emacs.
func isAutosaveFile(name string) bool {
	return len(name) > 2 && name[0] == '#' && name[len(name)-1] == '#'
}

// IsDeletedOnNFS is true for .nfs000000000123abcd00000001, which stands for a deleted file while it is open.
func IsDeletedOnNFS(name string) bool {
	number, ok := strings.CutPrefix(name, ".nfs")
	return ok && len(number) >= 4 && strings.Trim(number, "0123456789abcdefABCDEF.") == ""
}
