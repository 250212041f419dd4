// SPDX-License-Identifier: Apache-2.0

//test:norace

package gp

import _ "github.com/volley-batch/volley/internal/testing/envtest"
