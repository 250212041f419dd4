# SPDX-License-Identifier: Apache-2.0
"""Makes Python import the project's modules from the task's copy, where an editable install or PYTHONPATH names the original.

What only the original has is still found. The original stays on the search path behind its copy, and the copy of a
package gets links to the files that it lacks, such as a compiled extension. A link becomes a file of the task's own
before Python writes to it.

Like the hook, this imports nothing that Python has not loaded already. Its own looks at files are not recorded.
"""

import os
import sys

CODE_SUFFIXES = (".py", ".so", ".dylib")
# A folder with more entries is a data set, and gets one link.
MAX_LINKS_IN_FOLDER = 1000
# The hook, programs and their tests may replace these later.
real_access = os.access
real_mkdir = os.mkdir
real_readlink = os.readlink
real_scandir = os.scandir
real_symlink = os.symlink


def exists(path: str) -> bool:
    return real_access(path, os.F_OK)


def list_folder(path: str) -> "dict[str, bool]":
    """Return whether each entry is a folder, and no link to one."""
    with real_scandir(path) as entries:
        return {entry.name: entry.is_dir(follow_symlinks=False) for entry in entries if entry.name != "__pycache__"}


class ProjectCopy:
    """A finder that finds nothing. It completes the copy of a package just before that is imported."""

    def __init__(self) -> None:
        self.original = os.environ.get("VOLLEY_ORIGINAL", "")
        self.copy = os.environ.get("VOLLEY_COPY", "")
        # The paths that lead into the copy now, relative to it: those of sys.path, and those of single packages.
        self.search_paths = []  # type: list[str]
        self.packages = {}  # type: dict[str, str]
        self.namespaces = set()  # type: set[str]
        # The folders whose copies show all files of their originals.
        self.completed = set()  # type: set[str]

    def find_relative_path(self, path: object) -> "str | None":
        """Return where the copy has a path of the original, if it does."""
        if not isinstance(path, str) or path.endswith(("-packages", "/lib-dynload", ".zip")):
            return None
        if path.startswith((self.copy, os.path.dirname(os.__file__), os.path.dirname(__file__))):
            return None
        real = os.path.realpath(path) + "/"
        if not real.startswith(self.original + "/"):
            return None
        relative = real[len(self.original) : -1]
        copy = self.copy + relative
        is_copied = os.path.realpath(copy) == copy  # else it is behind a link to the original
        return relative if is_copied and (exists(copy) or exists(copy + ".py")) else None

    def redirect(self) -> None:
        if not self.original:
            return
        for entry in list(sys.path):
            relative = self.find_relative_path(entry)
            if relative is not None and relative not in self.search_paths:
                self.search_paths.append(relative)
                sys.path.insert(sys.path.index(entry), self.copy + relative)
        for folders in list_namespace_folders():
            for entry in list(folders):
                relative = self.find_relative_path(entry)
                if relative is not None:
                    self.namespaces.add(relative)
                    folders.insert(folders.index(entry), self.copy + relative)
        for table in list_package_tables():
            for name, path in table.items():
                relative = self.find_relative_path(path)
                if relative is None:
                    continue
                is_only_data = exists(path + "/__init__.py") and not exists(self.copy + relative + "/__init__.py")
                if not is_only_data:
                    table[name] = self.copy + relative
                    self.packages[name] = relative.partition("/__init__.py")[0]
        if self.is_redirected():
            sys.meta_path.insert(0, self)

    def is_redirected(self) -> bool:
        return bool(self.search_paths or self.packages or self.namespaces)

    def continue_in_next_task(self) -> None:
        """Follow a process that was forked from one of an earlier task, whose copy may have had another path."""
        old = self.copy
        self.copy = os.environ.get("VOLLEY_COPY", "")
        moved = {old + relative: self.copy + relative for relative in (*self.search_paths, *self.namespaces)}
        for folders in (sys.path, *list_namespace_folders()):
            folders[:] = [moved.get(entry, entry) for entry in folders]
        for entry in moved:
            sys.path_importer_cache.pop(entry, None)
        for table in list_package_tables():
            for name in self.packages.keys() & table.keys():
                table[name] = self.copy + table[name][len(old) :]

    def find_spec(self, name: str, path: object = None, target: object = None) -> None:
        if name in self.packages:
            self.link_missing_files(self.packages[name], only_code=False)
        if path is not None:
            for relative in self.namespaces:
                self.link_missing_files(relative + "/" + name.rpartition(".")[2], only_code=True)
            return
        for relative in self.search_paths:
            folder = self.copy + relative
            # Then the install makes no difference, and a task must not write through a link where it had a folder of its own.
            is_searched_anyway = sys.path.count(folder) > 1 or ("" in sys.path and folder == os.environ.get("VOLLEY_WORKDIR"))
            if exists(folder + "/" + name + "/"):
                self.link_missing_files(relative + "/" + name, only_code=is_searched_anyway)

    def link_missing_files(self, relative: str, only_code: bool) -> None:
        try:
            originals = list_folder(self.original + relative)
            copies = list_folder(self.copy + relative)
        except OSError:  # it is a single module, or the original is gone
            return
        if not only_code:
            self.completed.add(relative)
        for name, is_folder in originals.items():
            path = relative + "/" + name
            hides_module = name + ".py" in copies
            if copies.get(name):
                self.link_missing_files(path, only_code)
            elif name in copies or hides_module:
                continue
            elif name.endswith(CODE_SUFFIXES) or not only_code:
                try:
                    self.add_entry(path, is_folder, only_code)
                except OSError:  # another process of the task has made it
                    continue

    def add_entry(self, relative: str, is_folder: bool, only_code: bool) -> None:
        """A folder is made anew, so that what the task creates or removes there does not reach the original."""
        if is_folder and len(list_folder(self.original + relative)) <= MAX_LINKS_IN_FOLDER:
            real_mkdir(self.copy + relative)
            sys.audit("volley.linked", self.copy + relative)
            self.link_missing_files(relative, only_code)
        else:
            real_symlink(self.original + relative, self.copy + relative)
            sys.audit("volley.linked", self.copy + relative)

    def find_completed_original(self, folder: object) -> "str | None":
        """Return the original of a folder in the copy, if a listing of the copy shows its files."""
        if not self.completed or not isinstance(folder, (str, bytes, os.PathLike)):
            return None
        for relative in self.completed:
            if os.path.abspath(os.fsdecode(folder)) == self.copy + relative:
                return self.original + relative
        return None

    def replace_link(self, path: object, keeps_content: bool) -> None:
        """Give the task its own file in place of a link to the original, which it is about to write to."""
        if not self.is_redirected() or not isinstance(path, (str, bytes, os.PathLike)):
            return
        name = os.path.abspath(os.fsdecode(path))
        try:
            original = real_readlink(name)
        except OSError:  # it is no link
            return
        relative = name[len(self.copy) :]
        if original != self.original + relative or os.path.dirname(relative) not in self.completed:
            return
        os.remove(name)
        with open(name, "xb") as own:
            if keeps_content:
                with open(original, "rb") as source:
                    own.writelines(iter(lambda: source.read(1 << 20), b""))

    def invalidate_caches(self) -> None:
        pass


def list_namespace_folders() -> "list[list[str]]":
    """Return the lists of the folders of each package without __init__.py, in the finders of setuptools."""
    tables = [getattr(module, "NAMESPACES", None) for name, module in list(sys.modules.items()) if name.startswith("__editable__")]
    return [folders for table in tables if isinstance(table, dict) for folders in table.values() if isinstance(folders, list)]


def list_package_tables() -> "list[dict[str, str]]":
    """Return the tables from names to paths in the finders of setuptools and of `editables`, which hatch and pdm use."""
    tables = [getattr(module, "MAPPING", None) for name, module in list(sys.modules.items()) if name.startswith("__editable__")]
    tables.append(getattr(getattr(sys.modules.get("editables.redirector"), "RedirectingFinder", None), "_redirections", None))
    return [table for table in tables if isinstance(table, dict)]


project = ProjectCopy()
