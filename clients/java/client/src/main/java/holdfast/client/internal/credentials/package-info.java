/** Certificates and API keys from files. Not part of the API. */
@NullMarked
package holdfast.client.internal.credentials;

import org.jspecify.annotations.NullMarked;
