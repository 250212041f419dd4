# SPDX-License-Identifier: Apache-2.0
"""Leads aiohttp and urllib3, which ignore https_proxy, through the worker's proxy for the hosts that the job names.

Each is changed when the program imports it, and only where it opens a connection: trust_env would also send the
passwords of ~/.netrc. Until then this imports nothing that Python has not loaded already. A client with a private
authority or a certificate of its own still goes its own way.
"""

import os
import sys

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable
    from socket import socket
    from ssl import SSLContext
    from typing import Any

AUTHORITY_FILE = os.path.join(os.path.dirname(__file__), "authority.pem")
# The roots that connections of urllib3 have named, by file and text. Reading them takes tens of milliseconds.
NAMED_ROOTS: "dict[object, SSLContext]" = {}


def find_proxy(host: str, port: int) -> str:
    """Return the URL of the worker's proxy, or "" if the client goes its own way."""
    proxy = os.environ.get("VOLLEY_LIMIT_PROXY", "")
    host = host.lower().strip("[]").rstrip(".")
    address = f"[{host}]:{port}" if ":" in host else f"{host}:{port}"
    if proxy != os.environ.get("https_proxy") or proxy.endswith("@" + address):
        return ""
    for entry in os.environ.get("no_proxy", "").lower().replace(",", " ").split():
        if entry in ("*", address) or ("." + host).endswith("." + entry.lstrip("*.")):
            return ""
    return proxy if {"*", host, address} & set(os.environ.get("VOLLEY_PROXY_HOSTS", "").split()) else ""


def is_own_proxy(host: str, port: int) -> bool:
    """Return whether a proxy that the client has chosen is that of the worker."""
    return os.environ.get("VOLLEY_LIMIT_PROXY", "").endswith(f"@{host}:{port}")


def format_login(proxy: str) -> str:
    """Return the value of Proxy-Authorization."""
    import base64

    return "Basic " + base64.b64encode(proxy.partition("://")[2].rpartition("@")[0].encode()).decode()


def read_authority() -> str:
    with open(AUTHORITY_FILE) as file:
        return file.read()


def load_roots(file: "str | None" = None, text: "str | bytes | None" = None) -> "SSLContext":
    import ssl

    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.load_verify_locations(cafile=file, cadata=text)
    return context


def has_private_roots(context: "SSLContext") -> bool:
    """Return whether a client trusts only authorities that the worker does not. The worker could not reach its server."""
    if not hasattr(context, "has_private_roots"):
        try:
            own = set(context.get_ca_certs(binary_form=True))
            of_job = load_roots(os.environ["SSL_CERT_FILE"]).get_ca_certs(binary_form=True) if own else []
            is_private = bool(own) and own.isdisjoint(of_job)
        except (NotImplementedError, KeyError, OSError):  # truststore lists none
            is_private = False
        context.has_private_roots = is_private  # type: ignore[attr-defined]
    return context.has_private_roots  # type: ignore[attr-defined, no-any-return]


def has_private_tls(connection: "Any") -> bool:
    """Return whether a connection of urllib3 needs what the worker cannot do in its place."""
    if getattr(connection, "cert_file", None) or getattr(connection, "assert_fingerprint", None):
        return True
    file = getattr(connection, "ca_certs", None)
    text = getattr(connection, "ca_cert_data", None)
    if not file and not text:
        return bool(getattr(connection, "ssl_context", None)) and has_private_roots(connection.ssl_context)
    if (file, text) not in NAMED_ROOTS:
        NAMED_ROOTS[file, text] = load_roots(file, text)
    return has_private_roots(NAMED_ROOTS[file, text])


def trust_authority(context: "SSLContext") -> None:
    """A program that names its roots, such as those of certifi, does not heed SSL_CERT_FILE."""
    if not getattr(context, "trusts_volley", False):
        context.load_verify_locations(AUTHORITY_FILE)
        context.trusts_volley = True  # type: ignore[attr-defined]


def add_authority(connection: "Any") -> None:
    """Do what trust_authority does for a connection of urllib3, which may have no context yet."""
    roots = [getattr(connection, name, None) for name in ("ca_certs", "ca_cert_dir", "ca_cert_data")]
    if getattr(connection, "ssl_context", None):
        trust_authority(connection.ssl_context)
    elif any(roots) and not isinstance(roots[-1], bytes) and not getattr(connection, "trusts_volley", False):
        connection.ca_cert_data = (roots[-1] or "") + "\n" + read_authority()
        connection.trusts_volley = True


def redirect_aiohttp(module: "Any") -> None:
    """The connector sees each request of a redirect, after the session has chosen its own proxy."""
    import functools

    tcp = module.TCPConnector
    connect = tcp.connect

    def is_private(connector: "Any", req: "Any") -> bool:
        return bool(connector._get_fingerprint(req)) or has_private_roots(connector._get_ssl_context(req))

    @functools.wraps(connect)
    def connect_through_proxy(self: "Any", req: "Any", *args: "Any", **options: "Any") -> "Any":
        names_own_proxy = req.proxy and is_own_proxy(req.proxy.raw_host, req.proxy.port)
        has_own_way = req.proxy or type(self)._wrap_create_connection is not tcp._wrap_create_connection  # as with SOCKS
        proxy = "" if has_own_way else find_proxy(req.url.raw_host, req.url.port)
        if proxy and not (req.is_ssl() and is_private(self, req)):
            req.proxy = type(req.url)(proxy)
            if req.is_ssl():
                trust_authority(self._get_ssl_context(req))
            else:  # some versions leave it out on a connection that they use again
                req.headers["Proxy-Authorization"] = format_login(proxy)
        elif names_own_proxy and req.is_ssl() and not is_private(self, req):
            trust_authority(self._get_ssl_context(req))
        return connect(self, req, *args, **options)

    tcp.connect = connect_through_proxy


def request_tunnel(connection: "socket", proxy: str, host: str, port: int) -> None:
    address = f"[{host}]:{port}" if ":" in host else f"{host}:{port}"
    connection.sendall(
        f"CONNECT {address} HTTP/1.1\r\nHost: {address}\r\nProxy-Authorization: {format_login(proxy)}\r\n\r\n".encode("ascii")
    )
    reply = b""
    while b"\r\n\r\n" not in reply:  # nothing follows until the client has spoken
        more = connection.recv(1024)
        if not more:
            break
        reply += more
    status = reply.partition(b"\r\n")[0].decode("latin-1").partition(" ")[2]
    if not status.startswith("200"):
        raise OSError(f"volley: no connection to {address}: {status or 'the proxy has closed it'}")


def redirect_urllib3(module: "Any") -> None:
    """Connections over SOCKS or a Unix socket do not come by this method."""
    import functools

    open_directly = module.HTTPConnection._new_conn

    @functools.wraps(open_directly)
    def open_tunnel(self: "Any") -> "socket":
        host = self.host.strip("[]")
        if self._tunnel_host and is_own_proxy(host, self.port) and not has_private_tls(self):
            add_authority(self)
        has_own_way = getattr(self, "proxy", None) or self._tunnel_host
        proxy = "" if has_own_way else find_proxy(host, self.port)
        if not proxy or has_private_tls(self):
            return open_directly(self)  # type: ignore[no-any-return]
        proxy_host, _, proxy_port = proxy.rpartition("@")[2].rpartition(":")
        connection: socket = open_directly(module.HTTPConnection(proxy_host, int(proxy_port), timeout=self.timeout))
        try:
            request_tunnel(connection, proxy, host, self.port)
        except OSError as error:
            connection.close()
            raise module.NewConnectionError(self, str(error)) from error
        add_authority(self)
        return connection

    module.HTTPConnection._new_conn = open_tunnel


def redirect_client(module: "Any") -> None:
    try:
        REDIRECTS[module.__name__](module)
    except AttributeError as error:  # the job's bill shows that no request came
        sys.stderr.write(f"volley: this version of {module.__name__} cannot be led through the job's proxy: {error}\n")


REDIRECTS: "dict[str, Callable[[Any], None]]" = {"aiohttp.connector": redirect_aiohttp, "urllib3.connection": redirect_urllib3}


class RedirectingLoader:
    """Stands in for the loader of a client until that has run."""

    def __init__(self, loader: "Any") -> None:
        self.real_loader = loader

    def __getattr__(self, name: str) -> "Any":
        return getattr(self.real_loader, name)

    def exec_module(self, module: "Any") -> None:
        module.__loader__ = self.real_loader
        module.__spec__.loader = self.real_loader
        self.real_loader.exec_module(module)
        redirect_client(module)


class ClientFinder:
    """Finds the clients with the help of the other finders, some of which ask all again."""

    def __init__(self) -> None:
        self.searching: set[str] = set()

    def find_spec(self, name: str, path: object = None, target: object = None) -> "Any":
        if name not in REDIRECTS or name in self.searching:
            return None
        import importlib.util

        self.searching.add(name)
        try:
            spec: Any = importlib.util.find_spec(name)
        finally:
            self.searching.discard(name)
        if spec is not None and hasattr(spec.loader, "exec_module"):
            spec.loader = RedirectingLoader(spec.loader)
        return spec


sys.meta_path.insert(0, ClientFinder())
for imported in REDIRECTS.keys() & sys.modules.keys():  # by a .pth file
    redirect_client(sys.modules[imported])
