/** `epoxy-client` as it is packed. `npm run test:install` has npm install it. */
import { describeClientPackage, installPacked } from "../support/client-package.ts";

describeClientPackage("the packed client", installPacked);
