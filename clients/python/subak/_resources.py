"""Recognizes when this process lacks the resources for a connection, which says nothing about a node."""

import encodings.idna  # noqa: F401 (socket and ssl import it at their first use, which needs a descriptor)
import errno
import os
import socket
import sys
from contextlib import suppress

_SHORTAGES = {errno.EMFILE, errno.ENFILE, errno.ENOBUFS, errno.ENOMEM, errno.EADDRNOTAVAIL}
_SPARE_COUNT = 2  # one for each of a client's pools

# A server's own clients can take every descriptor, and free none until their calls are decided. The spares are
# unconnected sockets, because a thread that accepts connections would take a descriptor as soon as it is closed.
_spares: list[tuple[int, int]] = []  # the ID of the process that opened it, and the descriptor
_released: list[tuple[int, int]] = []  # the spares that the next connections may use


def is_shortage(error: BaseException) -> bool:
    if isinstance(error, socket.gaierror):
        # A resolver that cannot open its files may report that the name does not exist.
        return error.errno == socket.EAI_MEMORY or _out_of_descriptors()
    return isinstance(error, OSError) and error.errno in _SHORTAGES and type(error) is OSError  # SSLError has own codes


def _out_of_descriptors() -> bool:
    try:
        os.close(os.open(os.devnull, os.O_RDONLY))
    except OSError as error:
        return is_shortage(error)
    return False


def descriptor_limit() -> int:
    limit = os.sysconf("SC_OPEN_MAX") if hasattr(os, "sysconf") else -1
    return limit if limit > 0 else sys.maxsize


def reserve_descriptors() -> None:
    with suppress(OSError):  # the next call tries again
        while len(_spares) < _SPARE_COUNT:
            _spares.append((os.getpid(), socket.socket(socket.AF_INET).detach()))


def release_descriptor() -> bool:
    """Makes a reserved descriptor available to the next connection, and reports whether there was one."""
    with suppress(IndexError):
        _released.append(_spares.pop())
        return True
    return False


def close_released() -> None:
    """Frees a released descriptor for another use than an IPv4 socket."""
    with suppress(IndexError, OSError):
        socket.close(_released.pop()[1])


def new_socket(family: socket.AddressFamily) -> socket.socket:
    with suppress(IndexError, OSError):
        pid, descriptor = _released.pop()
        if family == socket.AF_INET and pid == os.getpid():  # a forked child shares the socket with its parent
            return socket.socket(fileno=descriptor)
        socket.close(descriptor)
    return socket.socket(family)
