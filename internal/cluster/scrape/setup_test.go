// SPDX-License-Identifier: Apache-2.0

package scrape

import _ "github.com/volley-batch/volley/internal/testing/envtest"
