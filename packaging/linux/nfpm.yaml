# SPDX-License-Identifier: Apache-2.0
# The .deb and the .rpm of `make dist-linux`.
name: volley
version: ${VERSION}
arch: ${GOARCH}
description: Run sweeps, maps and batch jobs on your own machines
maintainer: The Volley Authors
license: Apache-2.0
section: utils
umask: 0o022
contents:
  - {src: .bin/stage/volley, dst: /usr/bin/volley}
  - {src: .bin/stage/*.service, dst: /usr/lib/systemd/system/}
  - {src: .bin/stage/completions/volley.bash, dst: /usr/share/bash-completion/completions/volley}
  - {src: .bin/stage/completions/volley.fish, dst: /usr/share/fish/vendor_completions.d/volley.fish}
  - {src: .bin/stage/completions/volley.zsh, dst: /usr/share/zsh/vendor-completions/_volley, packager: deb}
  - {src: .bin/stage/completions/volley.zsh, dst: /usr/share/zsh/site-functions/_volley, packager: rpm}
  - {src: LICENSE, dst: /usr/share/doc/volley/copyright}
  - {src: NOTICE, dst: /usr/share/doc/volley/NOTICE}
  - {dst: /etc/volley, type: dir}
scripts:
  postinstall: packaging/linux/postinstall
overrides:
  deb: {depends: ["libc6 (>= ${GLIBC})", passwd]}
  rpm: {depends: ["glibc >= ${GLIBC}", /usr/sbin/useradd]}
