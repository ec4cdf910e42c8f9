// A badge that warns of partial figures while the service is still loading a job's record.

import { html } from "../vendor/htm-preact.js";
import { Badge } from "../shared/parts.js";

export function Reading({ answer: { data } }) {
  return data?.read < 1 && html`<${Badge} tone="warn" state="${Math.floor(100 * data.read)} % of the record read" />`;
}
