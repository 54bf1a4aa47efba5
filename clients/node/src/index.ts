export type * from "./calls.js";
export { Subak, type SubakOptions } from "./client.js";
export { CallError, ExhaustedError, RefusedError, SubakError, UnavailableError } from "./errors.js";
