package io.keystead.spring;

import java.util.Set;

/**
 * Published when properties from the store have changed. The environment and the {@code @ConfigurationProperties} beans have the new
 * values by then.
 *
 * @param names the properties that were added, changed or removed
 */
public record PropertiesChangedEvent(Set<String> names) {}
