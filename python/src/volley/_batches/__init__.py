# SPDX-License-Identifier: Apache-2.0
"""Maps over batches: `map_batches` in the script, and in a task the pipeline that reads records and writes parts.

This file imports nothing, since most modules here need NumPy and pyarrow, which a script may lack.
"""
