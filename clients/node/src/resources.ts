// Recognizes when this process lacks the resources for a connection, which says nothing about a node.

import { closeSync, openSync } from "node:fs";
import { isIPv4 } from "node:net";
import { devNull } from "node:os";

const shortages = new Set(["EMFILE", "ENFILE", "ENOBUFS", "ENOMEM", "EAI_MEMORY"]);

/** One for each of a client's pools. */
const spareCount = 2;
/** A server's own clients can take every descriptor, and free none until their calls are decided. */
const spares: number[] = [];

export type ConnectError = NodeJS.ErrnoException & { address?: string; errors?: ConnectError[] };

export function isShortage({ code = "", syscall, address = "", errors }: ConnectError): boolean {
  if (errors) {
    return errors.some(isShortage); // one for each address of a name
  }
  if (code === "EADDRNOTAVAIL") {
    return isIPv4(address); // no port is free; with IPv6, it usually means that IPv6 is disabled
  }
  // A resolver that cannot open its files may report that the name does not exist.
  return shortages.has(code) || (syscall === "getaddrinfo" && outOfDescriptors());
}

function outOfDescriptors(): boolean {
  try {
    closeSync(openSync(devNull, "r"));
    return false;
  } catch (error) {
    return isShortage(error as ConnectError);
  }
}

export function reserveDescriptors(): void {
  try {
    while (spares.length < spareCount) {
      spares.push(openSync(devNull, "r"));
    }
  } catch {
    // The next call tries again.
  }
}

/** Frees a reserved descriptor, and reports whether there was one. */
export function releaseDescriptor(): boolean {
  const spare = spares.pop();
  if (spare !== undefined) {
    closeSync(spare);
  }
  return spare !== undefined;
}
